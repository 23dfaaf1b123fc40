// The steps that pause transactions on all shards, so that a caller sees each transaction wholly or not at all.
//
// The shards are paused one after the other, in the order in which transactions lock them, so there is no deadlock.
// The paused shards must not wait long for a slow transaction on a later shard. So the pause retreats: it resumes them,
// waits for that shard alone, and starts again. It retreats only once, or further slow transactions could starve it.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::cluster::transactions {

class Pause {
 public:
  enum class Kind : uint8_t { kRequired, kOptional };  // an optional pause gives up instead of waiting
  using Shard = std::pair<std::string, std::string>;   // the IDs of the shard and of its primary
  struct Step {
    enum class Verb : uint8_t { kPause, kProceed, kGiveUp } verb = Verb::kProceed;
    size_t shard = 0;            // an index into the argument of Begin
    Millis patience_ms = 0;      // the result is kBusy after this time; 0: only the caller's own limit applies
    bool resumes_first = false;  // all shards that are paused
  };
  // After kBusy, the next step has the same shard. kSkipped: the caller goes on without that shard.
  enum class Result : uint8_t { kPaused, kBusy, kSkipped };

  explicit Pause(Kind kind) : kind_(kind) {}

  // Both return the next step. After an error, the caller may resume all shards and begin again.
  Step Begin(const std::vector<Shard>& shards);
  Step Advance(Result result);

 private:
  enum class Phase : uint8_t { kFirstPass, kWaitingAlone, kLastPass };

  Step NextStep(bool resumes_first) const;

  const Kind kind_;
  Phase phase_ = Phase::kFirstPass;
  std::vector<size_t> order_;
  size_t next_ = 0;  // in order_
};

}  // namespace tessera::cluster::transactions
