#include "server/records/hot_keys.h"

#include <sys/resource.h>

#include <algorithm>
#include <boost/multi_index/hashed_index.hpp>
#include <boost/multi_index/member.hpp>
#include <boost/multi_index/ordered_index.hpp>
#include <boost/multi_index_container.hpp>
#include <functional>

namespace tessera {
namespace {

int64_t Milliseconds(const timeval& time) { return time.tv_sec * 1000 + time.tv_usec / 1000; }

struct Counter {
  std::string key;
  uint64_t sum = 0;
};

}  // namespace

// The most expensive keys, as far as this many counters can find them.
class HotKeys::Table {
 public:
  explicit Table(size_t told) : told_(told) {}

  void Add(std::string_view key, uint64_t amount) {
    auto& by_key = counters_.get<0>();
    auto found = by_key.find(key);
    if (found == by_key.end() && counters_.size() < kCountersPerKey * told_) {
      by_key.insert({std::string(key), amount});
      return;
    }
    if (found == by_key.end()) {
      found = counters_.project<0>(counters_.get<1>().begin());
      by_key.modify(found, [key](Counter& counter) { counter.key = key; });
    }
    by_key.modify(found, [amount](Counter& counter) { counter.sum += amount; });
  }

  Ranking Largest() const {
    Ranking ranking;
    const auto& by_sum = counters_.get<1>();
    for (auto at = by_sum.rbegin(); at != by_sum.rend() && ranking.size() < told_; ++at)
      ranking.emplace_back(at->key, at->sum);
    return ranking;
  }

 private:
  static constexpr size_t kCountersPerKey = 16;
  using Counters = boost::multi_index_container<
      Counter,
      boost::multi_index::indexed_by<
          boost::multi_index::hashed_unique<boost::multi_index::member<Counter, std::string, &Counter::key>,
                                            std::hash<std::string_view>, std::equal_to<>>,
          boost::multi_index::ordered_non_unique<boost::multi_index::member<Counter, uint64_t, &Counter::sum>>>>;
  const size_t told_;
  Counters counters_;
};

HotKeys::HotKeys() = default;
HotKeys::~HotKeys() = default;

void HotKeys::Start(Options options, int64_t now_ms) {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  by_time_ = options.by_time ? std::make_unique<Table>(options.count) : nullptr;
  by_bytes_ = options.by_bytes ? std::make_unique<Table>(options.count) : nullptr;
  state_ = std::make_unique<State>(State{.options = std::move(options),
                                         .started_ms = now_ms,
                                         .user_ms = Milliseconds(usage.ru_utime),
                                         .system_ms = Milliseconds(usage.ru_stime)});
}

bool HotKeys::watching(int64_t now_ms) {
  if (!on()) return false;
  const int64_t duration_ms = state_->options.duration_ms;
  if (duration_ms != 0 && now_ms - state_->started_ms >= duration_ms) (void)Stop(state_->started_ms + duration_ms);
  return on();
}

bool HotKeys::Stop(int64_t now_ms) {
  if (!on()) return false;
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  state_->user_ms = Milliseconds(usage.ru_utime) - state_->user_ms;
  state_->system_ms = Milliseconds(usage.ru_stime) - state_->system_ms;
  state_->stopped_ms = now_ms;
  return true;
}

void HotKeys::Reset() {
  state_.reset();
  by_time_.reset();
  by_bytes_.reset();
}

void HotKeys::Add(std::span<const std::string_view> keys, uint16_t slot, const CommandCost& cost, uint64_t random,
                  int64_t now_ms) {
  if (keys.empty() || !watching(now_ms)) return;
  State& state = *state_;
  state.everything += cost;
  if (!state.options.slots.empty() && !std::ranges::binary_search(state.options.slots, slot)) return;
  state.in_slots += cost;
  if (random % static_cast<uint64_t>(state.options.sample) != 0) return;
  state.sampled += cost;
  for (const std::string_view key : keys) {
    const CommandCost part = {.us = cost.us / keys.size(), .bytes_in = cost.bytes() / keys.size()};
    if (by_time_ != nullptr) by_time_->Add(key, part.us);
    if (by_bytes_ != nullptr) by_bytes_->Add(key, part.bytes());
    state.attributed += part;
  }
}

const HotKeys::State* HotKeys::state(int64_t now_ms) {
  (void)watching(now_ms);
  return state_.get();
}

HotKeys::Ranking HotKeys::Largest(bool by_time) const {
  const auto& table = by_time ? by_time_ : by_bytes_;
  return table == nullptr ? Ranking() : table->Largest();
}

}  // namespace tessera
