// One shard's side of the transactions across shards (coordinator.h). It does not interpret the work that it applies.
//
// A lock is only in the primary's memory, and may be dropped at any time. A record is a part of the dataset, so it
// survives what the data survives. There are two kinds:
//
//   prepared   the shard's work. It keeps its slots locked until the decider has answered
//   decided    the decider has applied its own work. It keeps the record until all others have applied theirs
//
// The decider can decide only while it has the lock that it took before any shard was prepared. So it can answer
// "aborted" by dropping that lock, and an abort needs no record.
//
// The shards address each other by an anchor: a slot of theirs, which does not migrate while the transaction is open.
// Once a shard has finished, its anchor may migrate to another shard of the same transaction.
// An answer or a question may leave only when the changes before it are as safe as an acknowledged write.
#pragma once

#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "cluster/transactions/coordinator.h"
#include "cluster/transactions/locks.h"

namespace tessera::cluster::transactions {

using Id = std::string;

struct Record {
  bool decided = false;
  Slot anchor = 0;
  std::vector<Slot> slots = {};  // that are locked
  std::vector<Slot> peers = {};  // the anchor of the decider, or else those of the others
  std::string bytes = {};        // the work, or else its reply

  std::string Encode() const;
  static std::optional<Record> Decode(std::string_view bytes);
};

std::string EncodeSlots(std::span<const Slot> slots);
std::vector<Slot> DecodeSlots(std::string_view bytes);

class Participant {
 public:
  class Host {
   public:
    virtual ~Host() = default;
    // The calls within one call of the participant must reach the replicas and the disk together.
    virtual std::string Apply(std::string_view work) = 0;  // returns its reply
    virtual void Save(const Id& id, const Record& record) = 0;
    virtual void Erase(const Id& id) = 0;
    // It must not call the participant.
    virtual void OnGranted(const Locks::Request& request) = 0;
  };

  explicit Participant(Host& host) : host_(host) {}

  // ---- locks
  // Returns whether it is held. Otherwise the request waits. Repeating it only renews it.
  bool Lock(const Id& id, Locks::Request request);
  // For slots that a computed transaction finds as it runs. Neither waits. The second renews the lock, and fails if
  // that has been dropped: the earlier reads may then be outdated.
  bool TryLock(const Id& id, Locks::Request request);
  bool TryExtend(const Id& id, const std::vector<Slot>& slots);
  // Whether a request has waited for `wait_ms`, and a good part of that for this lock.
  bool KeepsWaiting(const Id& id, Millis wait_ms) const;
  // The coordinator is making progress, so the lease starts again.
  void Renew(const Id& id);
  const Locks::Request* HeldLock(const Id& id) const;  // null also if the transaction has a record
  // The lock must be held. Returns the anchor, which only the first call sets.
  Slot Pin(const Id& id, Slot anchor);
  const Locks& locks() const { return locks_; }
  size_t size() const { return open_.size(); }
  bool Knows(const Id& id) const { return open_.contains(id); }
  bool HasRecord(const Id& id) const;

  // ---- the verbs; a failed one changes nothing
  bool Prepare(const Id& id, Slot decider, std::string work);
  // Without other shards, a record only helps a coordinator that loses the reply.
  std::optional<std::string> Decide(const Id& id, std::vector<Slot> others, std::string_view work, bool keeps_record);
  // Nothing: it was committed earlier, and the reply is not known.
  std::optional<std::string> Commit(const Id& id, Slot anchor, bool by_coordinator);
  // Returns true if the shard has held the lock until now, or knows that it has aborted its prepared work.
  bool Release(const Id& id);
  // The decider's reply, which is empty if it was too long to keep. Nothing: it is not decided, and never will be.
  std::optional<std::string> Resolve(const Id& id, Slot anchor);
  void Forget(const Id& id);

  // ---- recovery
  // The coordinator is gone.
  void Abandon(const Id& id);
  // The owners of these waiting requests get OnGranted, but no lock.
  void DropWaiting(const std::function<bool(const Locks::Request&)>& is_chosen);
  struct Question {
    Id id;
    Slot anchor;
    Verb verb;  // kResolve or kCommit
    auto operator<=>(const Question&) const = default;
  };
  // Abandons what has been held for `lease_ms`. It changes no record, so a primary that cannot write calls it too.
  void Tick(Millis now, Millis lease_ms);
  // Its record has outlived the lease by a third. The decider cannot answer, or this shard cannot apply the answer.
  bool IsOverdue(const Id& id) const;
  // Returns the open questions of the abandoned records, again and again until they are answered.
  std::vector<Question> Recover();
  void OnAnswer(const Question& question, bool yes);

  // ---- for replicas and files
  void Restore(const Id& id, std::optional<Record> record);
  std::vector<std::pair<Id, const Record*>> records() const;
  // This node is no longer the primary. The owners of waiting requests get OnGranted, but no lock.
  void DropLocks();

 private:
  struct Open {
    Locks::Request lock, pin = {.mode = Mode::kPin};
    std::optional<Record> record;
    // The first tick in each of these states.
    std::optional<Millis> waiting_since, held_since, leased_since, expired_since;
    bool abandoned = false, is_overdue = false;
  };
  // An outcome that the coordinator may not have received.
  struct Ending {
    Slot anchor;
    std::optional<std::string> reply;  // nothing after an abort
    size_t bytes() const;
  };

  Open* Find(const Id& id);
  void FindLateLocks(Millis late_ms);
  void Unlock(Locks::Request& request);
  void Close(const Id& id);
  std::optional<std::string> RememberedReply(const Id& id, Slot anchor) const;
  void Remember(const Id& id, Ending ending);
  void ForgetOldestEnding();

  Host& host_;
  Locks locks_;
  std::unordered_map<Id, Open> open_;
  std::unordered_map<Id, Ending> endings_;
  std::deque<std::pair<Millis, Id>> ending_order_;
  size_t ending_bytes_ = 0;
  Millis now_ = 0;
};

}  // namespace tessera::cluster::transactions
