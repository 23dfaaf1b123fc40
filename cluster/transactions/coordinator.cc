#include "cluster/transactions/coordinator.h"

#include <algorithm>
#include <cassert>
#include <utility>

namespace tessera::cluster::transactions {

Coordinator::Coordinator(Kind kind, size_t shards) : kind_(kind), shards_(shards) {
  for (size_t shard = 0; kind == Kind::kWrites && shard < shards; ++shard) writers_.push_back(shard);
  LockNext();
}

void Coordinator::LockNext() {
  if (locked_ < shards_) {
    Verb verb = kind_ == Kind::kReads && locked_ + 1 == shards_ ? Verb::kReadLast : Verb::kRead;
    if (kind_ == Kind::kWrites && locked_ != 0) verb = Verb::kPrepare;
    if (kind_ == Kind::kWrites && shards_ == 1) {
      verb = Verb::kDecide;
      phase_ = Phase::kDeciding;
    }
    steps_.push_back({locked_++, verb, true});
  } else if (kind_ == Kind::kComputed) {
    outcome_ = Outcome::kNeedsWriters;
  } else if (kind_ == Kind::kReads) {
    --locked_;
    SetWriters({});
  } else {
    Decide();
  }
}

void Coordinator::SetShardCount(size_t shards) {
  assert(outcome_ == Outcome::kNeedsWriters && phase_ == Phase::kLocking && shards >= shards_);
  locked_ = shards_ = shards;
}

// Each reply also confirms that the shard's lock has lasted until the last one was taken.
void Coordinator::SetWriters(std::vector<size_t> shards) {
  assert(phase_ == Phase::kLocking && steps_.empty());
  writers_ = std::move(shards);
  for (size_t shard = 0; shard < locked_; ++shard)
    if (std::ranges::count(writers_, shard) == 0) steps_.push_back({shard, Verb::kRelease});
  SendToOtherWriters(Phase::kPreparing, Verb::kPrepare);
}

void Coordinator::Decide() {
  phase_ = Phase::kDeciding;
  outcome_ = writers_.empty() ? Outcome::kCommitted : Outcome::kUnknown;
  if (!writers_.empty()) steps_.push_back({writers_[0], Verb::kDecide});
}

void Coordinator::Abort() {
  assert(outcome_ != Outcome::kCommitted && phase_ != Phase::kCommitting);
  phase_ = Phase::kAborting;
  outcome_ = Outcome::kRefused;
  for (size_t shard = 0; shard < locked_; ++shard) steps_.push_back({shard, Verb::kRelease});
}

void Coordinator::SendToOtherWriters(Phase phase, Verb verb) {
  phase_ = phase;
  for (size_t i = 1; i < writers_.size(); ++i) steps_.push_back({writers_[i], verb});
  if (steps_.empty()) Advance({});
}

void Coordinator::Advance(std::span<const Result> results) {
  assert(results.size() == steps_.size());
  const auto count = [results](Result result) { return static_cast<size_t>(std::ranges::count(results, result)); };
  const bool all_yes = count(Result::kYes) == results.size(), any_lost = count(Result::kLost) != 0;
  steps_.clear();
  switch (phase_) {
    case Phase::kLocking:
      return all_yes ? LockNext() : Abort();
    case Phase::kPreparing:
      return all_yes ? Decide() : Abort();
    case Phase::kDeciding:
      if (!any_lost) return all_yes ? SendToOtherWriters(Phase::kCommitting, Verb::kCommit) : Abort();
      phase_ = Phase::kResolving;
      // A single step has left no record.
      if (kind_ != Kind::kWrites || shards_ != 1) steps_.push_back({writers_[0], Verb::kResolve});
      return;
    case Phase::kResolving:
      if (any_lost) return;
      if (all_yes) return SendToOtherWriters(Phase::kCommitting, Verb::kCommit);
      // The shards may also have finished the transaction, and forgotten it.
      return SendToOtherWriters(Phase::kConfirmingAbort, Verb::kRelease);
    case Phase::kCommitting:
      outcome_ = Outcome::kCommitted;
      is_complete_ = !any_lost;
      return;
    case Phase::kConfirmingAbort:
      if (count(Result::kYes) != 0) outcome_ = Outcome::kAborted;
      return;
    case Phase::kAborting:
      return;
  }
}

}  // namespace tessera::cluster::transactions
