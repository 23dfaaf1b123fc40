// Joins this shard's participant in transactions across slots (cluster/transactions/participant.h) with the server. It
// keeps the records in the dataset, makes other commands wait for the locks, and finishes what a coordinator has left.
// commands/cluster/cluster_transactions.cc has the commands. Owned by ClusterShell; loop thread.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cluster/transactions/participant.h"
#include "protocol/error.h"
#include "server/cluster/transactions/claims.h"
#include "server/cluster/transactions/detached_session.h"
#include "server/cluster/transactions/work.h"
#include "server/net/event_loop.h"
#include "server/net/peer_client.h"

namespace tessera::transactions {

using cluster::transactions::Id;
using cluster::transactions::Mode;
using cluster::transactions::Participant;
using cluster::transactions::Verb;

std::vector<cluster::Slot> ListOf(const cluster::SlotSet& slots);

class Preview;

class TransactionShell final : private Participant::Host {
 public:
  TransactionShell(EventLoop& loop, Services& services);
  ~TransactionShell() override;

  // Some node has a proxy-port, or has had one.
  bool is_used() const { return is_used_; }
  void MarkUsed();
  size_t open_count() const { return participant_.size(); }
  Participant& participant();

  // ---- for other commands
  // Whether it must wait for a lock. If so, it gets its turn by Clients::ReleaseHeldBack.
  bool HoldsBack(const Session& session, const CommandRow& row, Argv argv) {
    return (participant_.size() != 0 || !claims_.empty()) && AwaitsLock(session, row, argv);
  }
  // The error for a command that HoldsBack, if its lock is stuck.
  Error RefusalInPlaceOfWaiting(const Session& session, const CommandRow& row, Argv argv);
  // Whether the request would wait for a transaction that cannot end, because another of its shards is down. It must
  // not wait: it would also block all later requests that it conflicts with.
  bool IsStuck(std::span<const cluster::Slot> slots, Mode mode) const;
  bool has_stuck_slots() const { return stuck_slots_.any(); }
  static constexpr std::string_view kStuck =
      "CLUSTERDOWN A slot is locked by a transaction across shards that waits for a failed shard";
  // For a command of a script, which cannot wait.
  bool IsLocked(const CommandRow& row, Argv argv);
  // A transaction writes here, or has done so recently enough that a running query may have missed it on another shard.
  bool HasRecentWrites() const;
  // Returns true once these slots may migrate, and keeps transactions from them until EndDrain.
  bool Drain(const Id& id, const cluster::SlotSet& slots);
  void EndDrain(const Id& id) { participant_.Release(id); }

  // ---- for CLUSTER TXN and the forwarded sessions
  // Runs `verb` with this session as the one that the work is for.
  template <typename Function>
  auto For(Session& session, const Function& verb) {
    session_ = &session;
    auto result = verb(participant());
    session_ = &own_.session;
    return result;
  }
  // Executes the work, and returns the replies of its items. Returns nothing if a copy is too large.
  std::optional<std::string> Run(Session& session, std::string_view work);
  // Returns true once no transaction runs, and keeps it so. Otherwise the session is woken then.
  bool Pause(const Session& session);
  // Returns whether the pause has lasted until now. It also ends the claim of the session.
  bool EndPause(const Session& session);
  // Empty if this node may answer for its shard.
  std::string_view Unavailability() const;
  void ForgetSoon(Id id);
  void Erase(const Id& id) override;  // only in the replication stream
  void Replay(const Id& id, std::optional<cluster::transactions::Record> record);
  Claims& claims() { return claims_; }

  // ---- for ClusterShell
  void Start();
  // Reads the records again if a file or a primary has replaced them.
  void Refresh();
  void OnDemoted() {
    participant_.DropLocks();
    open_since_.clear();
    to_ask_.clear();
  }
  void DropRecords();

 private:
  // The lock under which a waiting command can run.
  struct Turn {
    std::optional<cluster::Slot> slot;  // nothing stands for all slots
    Mode mode = Mode::kPause;
  };

  bool AwaitsLock(const Session& session, const CommandRow& row, Argv argv);
  std::optional<Turn> TurnOf(const Session& session, const CommandRow& row, Argv argv);
  bool IsStuck(const Turn& turn) const;
  void FindStuckSlots();
  std::optional<cluster::Slot> LockedSlotOf(const CommandRow& row, Argv argv);
  bool NeedsLockedShard(const CommandRow& row) const;  // after LockedSlotOf
  void AwaitTurn(const Turn& turn);
  void GiveTurns();
  // Returns false if the reply would exceed `bytes_left`.
  bool Fetch(CommandContext& ctx, bool yields, size_t& bytes_left);
  void RunCommand(Session& session, protocol::ReplyWriter& writer, Argv argv, bool is_effect);
  void Cron();
  void Propagate(Argv command);
  bool MayWrite() const;
  void ForgetNow();
  void AskMore();
  void Ask(const Participant::Question& question);
  void OnRecordsChanged();

  std::string Apply(std::string_view work) override;
  void Save(const Id& id, const cluster::transactions::Record& record) override;
  void OnGranted(const cluster::transactions::Locks::Request& request) override;

  EventLoop& loop_;
  Services& services_;
  store::Section& section_;
  uint64_t section_changes_ = 0;
  Participant participant_{*this};
  bool is_used_ = false, is_running_ = false;
  DetachedSession own_;  // for work whose coordinator is gone
  Session* session_ = &own_.session;
  protocol::OutputBuffer other_output_;  // the output of the session while Run uses its buffer
  std::vector<KeyPosition> keys_;
  std::vector<Id> turns_, to_forget_;
  std::unique_ptr<EventLoop::Timer> forget_timer_;
  std::vector<Participant::Question> to_ask_;  // when there is room in `questions_`
  std::map<Participant::Question, std::unique_ptr<PeerCall>> questions_;
  std::map<Participant::Question, uint64_t> open_since_;  // a position in the replication stream
  int64_t warned_ms_ = 0, recent_until_ms_ = 0, cluster_was_ok_ms_ = 0;
  cluster::SlotSet stuck_slots_, stuck_anchors_;
  Claims claims_{services_};
  std::unique_ptr<Preview> preview_;  // from its first use
};

}  // namespace tessera::transactions
