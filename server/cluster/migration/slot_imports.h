// The target's side of atomic slot migration (see slot_exports.h). The source's connection turns into a session
// whose commands are executed as they come (Dispatcher). Until the slots are this node's, their keys are hidden: no
// walk, no count and no expiry concerns them, and clients are sent to the source.
//
// Replicas and the AOF get the keys too, with marks for the start and the end (CLUSTER SYNCSLOTS ESTABLISH, FINISH).
// The start is repeated for each snapshot that holds some of the keys. So a node that loads such an AOF, or replaces
// such a primary, knows which keys are not its own. It drops them, because the source has them all.
//
// Slots that went away are emptied in the same way: hidden, and dropped a few keys at a time. Owned by ClusterShell;
// loop thread.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/core.h"
#include "server/cluster/migration/slot_migration.h"
#include "server/execution/services.h"
#include "server/net/event_loop.h"
#include "server/rows/command.h"
#include "server/rows/request_keys.h"
#include "server/store/keyspace.h"

namespace tessera {

struct CommandContext;
class Session;

// The command that announces the start of a migration.
std::vector<std::string> EstablishCommand(const SlotMigration& job);

// The connections to a source of Redis 8, which the target opens. requests/redis_slot_source.h implements them.
class ImportLink {
 public:
  using Open = std::shared_ptr<ImportLink> (*)(EventLoop&, Services&, const SlotMigration&, const cluster::NodeView&);
  virtual ~ImportLink() = default;
  virtual Session& session() = 0;
  // Starts to read the changes that follow the snapshot.
  virtual void SnapshotArrived() = 0;
  // Reports to the source how many of these changes are applied.
  virtual void Acknowledge() = 0;
};

class SlotImports final : public store::ChangeObserver {
 public:
  SlotImports(EventLoop& loop, Services& services, SlotMigrationLog& log);
  ~SlotImports() override;
  void set_open_link(ImportLink::Open open) { open_link_ = open; }

  // Asks the owner of the slots to send them.
  std::shared_ptr<SlotMigration> Request(const cluster::SlotSet& slots, const cluster::NodeView& source);
  // Returns whether it was there to be cancelled.
  bool Cancel(const SlotMigration& record);

  bool under_way() const { return !jobs_.empty(); }
  // It is asked for slots at this moment.
  bool RequestsSlotsFrom(const cluster::NodeId& source) const;

  // ---- from the source
  // Its first command. It is answered when the keys that these slots have left behind are dropped; without an error
  // the session is the source's from then on.
  void Establish(CommandContext& ctx, SlotMigration job);
  // `words` follow CLUSTER SYNCSLOTS.
  void OnSubcommand(Session& session, std::span<const std::string_view> words);
  // Call it once for each command of a source. Returns an error if the command changes more than the imported slots.
  std::string Admit(const Session& source, const CommandRow& row, std::span<const std::string_view> argv);
  // True while a script runs: the source's commands must not become part of it. The sources resume after it.
  bool WaitsForScript();
  bool SendsSnapshot(const Session& source);  // and not yet the changes behind it
  // The node is above its memory limit. Ends all imports, so that no key is evicted for them. Returns whether any has
  // ended, or the keys of a failed one are still being dropped.
  bool FailForLackOfMemory();
  // A command failed, or the connection ended.
  void Fail(const Session& session, std::string_view why);

  // ---- from our primary, or from the log
  void OnReplicated(SlotMigration job);
  void OnReplicatedEnd(std::string_view id, bool succeeded);

  // The keys of slots that are another's now, or never became ours.
  void Drop(const cluster::SlotSet& slots, const cluster::NodeId& owner);
  // At a start and at a promotion.
  void DropLeftovers();
  // Before this node serves slots: none of their old keys may be left.
  void FinishDropping(const cluster::SlotSet& slots);
  void EndAll(SlotMigration::State state, std::string_view why);
  // Keeps the keys of unfinished imports. The new primary knows which they are, and drops them.
  void BecomeReplica(std::string_view why);
  // The AOF or a replica starts from a snapshot that holds the keys imported so far.
  void PropagateAgain();
  void Cron();
  void SlotMapChanged();
  const cluster::SlotSet& foreign() const { return foreign_; }
  bool IsImporting(cluster::Slot slot) const { return foreign_[slot] && !IsDropping(cluster::SlotSet().set(slot)); }
  // Of the jobs that drop the keys of foreign slots in the background.
  struct DropStatistics {
    uint64_t started() const { return running + completed + cancelled; }

    uint64_t running = 0, completed = 0, cancelled = 0;
    uint64_t keys = 0, dropped_keys = 0;  // of the current job, or else of the last
  };
  DropStatistics drop_statistics() const;
  void OnChange(int, uint16_t, std::string_view, store::ChangeKind) override {}
  void OnFlush(int db) override;
  void OnSwap(int first, int second) override;

 private:
  struct Job;
  struct Dropping {
    std::shared_ptr<SlotMigration> job;
    size_t slot = 0;      // those before it are empty
    uint64_t cursor = 0;  // within it
    uint64_t keys = 0;    // at its start
  };
  struct Refused {  // cancelled before the source had called
    cluster::NodeId source;
    cluster::SlotSet slots;
    int64_t since_ms;
  };
  Job* Of(const Session& session);
  void Begin(Job& job, Session& session);
  void RequestConfirmation(Job& job);
  void RequestPause(Job& job);
  void RequestSlots(Job& job);
  bool ReplicasConfirmed(Job& job, int64_t deadline_ms, void (SlotImports::*retry)(Job&));
  void RetryLater(Job& job, void (SlotImports::*step)(Job&));
  void Disconnect(const Job& job);
  void Take(Job& job);
  void EndWhenSaved(Job& job);
  void End(Job& job, SlotMigration::State state, std::string_view why);
  enum class Keys : uint8_t { kNone, kPresent };  // in the job's slots, when it is announced
  void PropagateStart(const SlotMigration& job, Keys keys = Keys::kPresent);
  void PropagateEnd(const SlotMigration& job, Keys keys = Keys::kNone);
  void Say(const Job& job, std::string_view word);
  void Hide(const cluster::SlotSet& slots, bool hidden);
  std::string Accept(Session& session, SlotMigration job);  // or why not
  std::vector<Refused>::const_iterator FindRefused(const SlotMigration& job) const;
  void WakeSources();  // whose slots are empty now
  bool IsDropping(const cluster::SlotSet& slots) const;
  void Observe();
  void Forget();  // jobs that have ended

  void DropForeign(const std::shared_ptr<SlotMigration>& job);
  uint64_t CountKeys(const cluster::SlotSet& slots) const;
  bool DropSome();
  void DropSomeOf(uint16_t slot, uint64_t& cursor);
  bool ReplicasAreBehind() const;
  void EndDropping(const Dropping& dropping);

  EventLoop& loop_;
  Services& services_;
  SlotMigrationLog& log_;
  ImportLink::Open open_link_ = nullptr;
  std::list<std::unique_ptr<Job>> jobs_;
  std::vector<Refused> refused_;
  std::list<std::shared_ptr<SlotMigration>> replicated_;  // of our primary, or from before a restart
  std::list<Dropping> dropping_;                          // their slots are emptied
  std::map<uint64_t, cluster::SlotSet> waiting_;          // for that: sessions of sources, and what they bring
  cluster::SlotSet foreign_;                              // of all these
  bool observing_ = false;                                // the keyspace, for as long as there is something under way
  RequestKeys request_keys_;                              // reused
  int64_t dropped_ms_ = 0;                                // monotonic; when keys were last dropped
  DropStatistics ended_drops_;
};

}  // namespace tessera
