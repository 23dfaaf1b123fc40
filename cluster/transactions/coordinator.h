// The order of the steps of one attempt at a transaction across shards. participant.h has the shards' side.
//
//   shard 0, the decider    LOCK                     DECIDE             forget
//   the others                    LOCK and PREPARE            COMMIT
//
// The shards are locked one after the other, in an order that all coordinators share. DECIDE applies the decider's part
// and records the decision in one step. The coordinator stores nothing, and the shards finish without it.
//
// A transaction that only reads records nothing. It reads as it locks, and is valid if it still has its locks at the
// end. A computed transaction first locks and reads all shards, and then learns which of them it writes to. In between
// it may lock further slots and shards, but without waiting.
//
// tests/model/transaction.pml is the model.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace tessera::cluster::transactions {

enum class Verb : uint8_t {
  kRead,  // and keep the lock
  kReadLast,
  kPrepare,
  kDecide,
  kCommit,
  kRelease,  // the lock, and a prepared part
  kResolve,  // yes: it is decided; no: it never will be
};

class Coordinator {
 public:
  enum class Kind : uint8_t { kReads, kWrites, kComputed };
  struct Step {
    size_t shard;
    Verb verb;
    bool locks = false;  // first
  };
  enum class Result : uint8_t { kYes, kNo, kLost };
  enum class Outcome : uint8_t {
    kNeedsWriters,
    kCommitted,
    kRefused,  // DECIDE has not run, so another attempt is safe
    kAborted,  // the reply to DECIDE was lost, and a shard has confirmed that nothing is applied
    kUnknown,
  };

  Coordinator(Kind kind, size_t shards);

  // They may run at the same time. If there are none, the outcome is valid.
  const std::vector<Step>& steps() const { return steps_; }
  Outcome outcome() const { return outcome_; }
  // Takes the results of all steps.
  void Advance(std::span<const Result> results);
  // These two need the outcome kNeedsWriters. The caller has tried to lock the new shards, which come last.
  void SetShardCount(size_t shards);
  void SetWriters(std::vector<size_t> shards);

  // The decider comes first.
  const std::vector<size_t>& writers() const { return writers_; }
  // Whether the decider may forget its decision.
  bool is_complete() const { return is_complete_; }

 private:
  enum class Phase : uint8_t { kLocking, kPreparing, kDeciding, kResolving, kCommitting, kAborting, kConfirmingAbort };

  void LockNext();
  void Decide();
  void Abort();
  void SendToOtherWriters(Phase phase, Verb verb);

  Kind kind_;
  size_t shards_, locked_ = 0;
  std::vector<size_t> writers_;
  std::vector<Step> steps_;
  Phase phase_ = Phase::kLocking;
  Outcome outcome_ = Outcome::kUnknown;
  bool is_complete_ = false;
};

}  // namespace tessera::cluster::transactions
