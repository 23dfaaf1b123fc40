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
#include "server/cluster/transactions/turns.h"
#include "server/cluster/transactions/work.h"
#include "server/net/event_loop.h"
#include "server/net/peer_client.h"

namespace tessera::transactions {

using cluster::transactions::Verb;

class Preview;

class TransactionShell final : private Participant::Host {
 public:
  TransactionShell(EventLoop& loop, Services& services);
  ~TransactionShell() override;

  // Some node has a proxy-port, or has had one.
  bool is_used() const { return is_used_; }
  void MarkUsed();
  size_t open_count() const { return participant_.size(); }
  size_t CountWaitingRequests() const;
  bool is_running_work() const { return is_running_; }
  Participant& participant();

  // ---- for other commands
  bool is_holding() const { return participant_.size() != 0 || !claims_.empty(); }
  // Nothing unless the request must wait for a lock or a claim.
  std::optional<Obstacle> ObstacleTo(const Session& session, const Footprint& footprint);
  const Turns& turns() const { return turns_; }
  // A transaction writes here, or has done so recently enough that a running query may have missed it on another shard.
  bool HasRecentWrites() const;
  // Whether the latest change of the dataset belongs to a transaction across shards.
  bool HasMadeLatestChange() const;
  // Returns true once these slots may migrate, and keeps transactions from them until EndDrain.
  bool Drain(const Id& id, const cluster::SlotSet& slots);
  void EndDrain(const Id& id) { participant_.Release(id); }

  // ---- for CLUSTER TXN and the forwarded sessions
  // Call it when a transaction has locked these slots for writing, before its first step. A busy slot passes from one
  // lock to the next, so this is the only moment at which its keys can expire or be evicted.
  void FreeMemoryIn(const cluster::transactions::Locks::Request& lock);
  // Runs `verb` with this session as the one that the work is for. `time_ms` replaces the time of prepared work.
  template <typename Function>
  auto For(Session& session, const Function& verb, std::optional<int64_t> time_ms = std::nullopt) {
    session_ = &session;
    commit_time_ms_ = time_ms;
    auto result = verb(participant());
    commit_time_ms_.reset();
    session_ = &own_.session;
    return result;
  }
  // Executes the work, and returns the replies of its items. Returns nothing if a copy is too large.
  std::optional<std::string> Run(Session& session, std::string_view work);
  // Returns true once no transaction runs, and keeps it so. Otherwise the session is woken then.
  bool Pause(const Session& session, Databases databases);
  // Returns whether the pause has lasted until now. It also ends the claim of the session.
  bool EndPause(const Session& session);
  // Empty if this node may answer for its shard. Reads go on while it cannot commit.
  std::string_view Unavailability(Mode mode = Mode::kWrite) const;
  // With appendfsync always, a failing disk holds no replies. An answer could then show a record that a crash undoes.
  bool HasLostDisk() const;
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
  bool MustKeepKeysOf(int db, cluster::Slot slot) const;
  void FindStuckSlots();
  void DropEndedOverlays();
  // Returns false if the reply would exceed `bytes_left`.
  bool Fetch(CommandContext& ctx, bool yields, size_t& bytes_left);
  void RunCommand(Session& session, protocol::ReplyWriter& writer, Argv argv, bool is_effect);
  bool IsLost(cluster::Slot slot) const;
  void DeleteKeysOfLostSlots(const CommandRow& row, Argv argv, int db);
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
  uint64_t changes_after_work_ = 0;  // a copy of Stats::dirty
  Participant participant_{*this};
  bool is_used_ = false, is_running_ = false;
  const cluster::transactions::Locks::Request* unused_lock_ = nullptr;  // during FreeMemoryIn; its slots are sorted
  DetachedSession own_;                                                 // for work whose coordinator is gone
  Session* session_ = &own_.session;
  std::optional<int64_t> commit_time_ms_;
  protocol::OutputBuffer other_output_;  // the output of the session while Run uses its buffer
  std::vector<Id> to_forget_;
  std::unique_ptr<EventLoop::Timer> forget_timer_;
  std::vector<Participant::Question> to_ask_;  // when there is room in `questions_`
  std::map<Participant::Question, std::unique_ptr<PeerCall>> questions_;
  std::map<Participant::Question, uint64_t> open_since_;  // a position in the replication stream
  int64_t warned_ms_ = 0, recent_until_ms_ = 0, cluster_was_ok_ms_ = 0;
  Turns turns_;
  Claims claims_;
  std::unique_ptr<Preview> preview_;  // from its first use
};

}  // namespace tessera::transactions
