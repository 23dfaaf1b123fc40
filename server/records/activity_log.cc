#include "server/records/activity_log.h"

#include <algorithm>

#include "server/base/clock.h"

namespace tessera {

void ActivityLog::AddEvent(std::string text) {
  constexpr size_t kEventsMax = 50, kTextBytesMax = 200;
  constexpr int64_t kRepetitionS = 60;
  const int64_t now_s = UnixUs() / 1'000'000;
  text.resize(std::min(text.size(), kTextBytesMax));
  for (auto event = events_.rbegin(); event != events_.rend() && now_s - event->unix_s <= kRepetitionS; ++event) {
    if (event->text != text) continue;
    *event = {now_s, event->count + 1, std::move(text)};
    std::rotate(events_.rbegin(), event, event + 1);
    return;
  }
  // Regular events, such as saves, must not push the rare ones out.
  const auto repetitions = [this](const Event& event) { return std::ranges::count(events_, event.text, &Event::text); };
  if (events_.size() == kEventsMax) events_.erase(std::ranges::max_element(events_, {}, repetitions));
  events_.push_back({now_s, 1, std::move(text)});
}

void ActivityLog::AddStall(int64_t duration_us, const CommandRow* command) {
  constexpr size_t kStallsMax = 50;
  if (command != nullptr) last_stall_us_ = MonotonicUs();
  if (stalls_.size() == kStallsMax) stalls_.erase(stalls_.begin());
  stalls_.push_back({UnixUs() / 1'000'000, duration_us, command});
}

void ActivityLog::AddEnclosingStall(int64_t duration_us, const CommandRow* command) {
  if (last_stall_us_ <= MonotonicUs() - duration_us) AddStall(duration_us, command);
}

void ActivityLog::Reset() {
  sampler.Clear();
  script_prefix = {};
  history.steps.clear();
  totals = {};
  totals[LastHour::kCoveredMs] = MonotonicUs() / 1000;
  totals[LastHour::kRequests] = sampler.commands();
  older_mark = newer_mark = {MonotonicUs()};
  stalls_.clear();
}

}  // namespace tessera
