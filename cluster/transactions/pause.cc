#include "cluster/transactions/pause.h"

#include <algorithm>
#include <cassert>
#include <numeric>

namespace tessera::cluster::transactions {

Pause::Step Pause::Begin(const std::vector<Shard>& shards) {
  order_.resize(shards.size());
  std::iota(order_.begin(), order_.end(), 0);
  std::ranges::sort(order_, [&](size_t one, size_t other) { return shards[one] < shards[other]; });
  next_ = 0;
  if (phase_ == Phase::kWaitingAlone) phase_ = Phase::kLastPass;
  return NextStep(/*resumes_first=*/false);
}

Pause::Step Pause::Advance(Result result) {
  assert(next_ < order_.size());
  if (result == Result::kBusy) {
    assert(NextStep(/*resumes_first=*/false).patience_ms != 0);
    if (kind_ == Kind::kOptional) return {.verb = Step::Verb::kGiveUp, .shard = order_[next_], .resumes_first = true};
    phase_ = Phase::kWaitingAlone;
  } else if (phase_ == Phase::kWaitingAlone) {
    phase_ = Phase::kLastPass;
    next_ = 0;
  } else {
    ++next_;
    return NextStep(/*resumes_first=*/false);
  }
  return NextStep(/*resumes_first=*/true);
}

Pause::Step Pause::NextStep(bool resumes_first) const {
  constexpr Millis kPatienceMs = 1000, kOptionalPatienceMs = 200;
  if (next_ == order_.size()) return {};
  const Millis patience_ms = phase_ == Phase::kFirstPass && next_ != 0 ? kPatienceMs : 0;
  return {Step::Verb::kPause, order_[next_], kind_ == Kind::kOptional ? kOptionalPatienceMs : patience_ms,
          resumes_first};
}

}  // namespace tessera::cluster::transactions
