// One random run with synchronous replication: a small cluster or a failover group, a few seconds of dense faults.
//
// A value is "visible" once a primary has committed it in a slot that it serves: from then on it may have been
// acknowledged or read. Every later commit in that slot, and the owner at the end, must have it. A loss is excused only
// if every in-sync copy has lost the value with its data, or after CLUSTER FAILOVER FORCE or TAKEOVER.
//
// Even then, no primary may go on with a shorter copy while it reaches a longer one of the same history.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/key_migration.h"
#include "tests/sim/life.h"
#include "tests/sim/world.h"

namespace tessera::sim {

class SyncRun {
 public:
  SyncRun(uint64_t seed, bool trace, bool asynchronous)
      : random_(seed * 0x9e3779b97f4a7c15ULL + 3), asynchronous_(asynchronous), world_(Draw(seed, trace)) {}
  // `script` causes the faults, while clients write. The repairs and the checks are those of a random run.
  SyncRun(const WorldConfig& config, std::function<void(World&)> script)
      : random_(config.seed), asynchronous_(false), script_(std::move(script)), world_(config) {}

  LifeResult Run();

 private:
  static constexpr Millis kTimeoutMs = 500, kStepMs = 25, kPatienceMs = 40000;
  static constexpr size_t kSlotsUsed = 6;

  // Each value has the uid of the entry that wrote it. A migration writes a value again.
  using StoredValues = std::map<std::pair<Slot, uint64_t>, uint64_t>;
  struct Confirmed {
    NodeId id;
    uint32_t life;
    uint64_t incarnation;
    ReplicationOffset offset;
  };
  struct Node {
    uint32_t life = 0;
    uint64_t reign = 0;
    std::map<int, Confirmed> confirmed;  // by replica
    size_t committed = 0;                // entries of its log
    std::set<Slot> served, imported;
    bool accepts = false;                   // slots that it has not claimed yet
    std::vector<NodeId> members;            // after its last step
    std::set<NodeId> awaited_members = {};  // members and former members that writes still wait for
    bool may_write = false;
    bool leads = false;  // it has slots, and lets replicas synchronise
  };
  struct Part {
    std::set<uint64_t> visible;
    std::set<int> in_sync;  // the nodes whose copies count
  };
  struct SlotHistory {
    Part owned = {}, imported = {};  // the latter is on the target of a migration
    NodeId shard = {};               // of the owner
    bool copied = false;             // the migration is atomic
    bool mark_lost = false;  // with every in-sync copy of the source: the moved values are hidden until the move ends
  };

  Node& At(int n) { return nodes_[static_cast<size_t>(n)]; }
  int AnyNode() { return static_cast<int>(random_.Below(world_.size())); }
  Millis AWhile() { return random_.Between(1, random_.Chance(0.5) ? 2 * kTimeoutMs : 5 * kTimeoutMs); }

  // ---- the data path (sync_run.cc)
  Slot AnySlot();
  WorldConfig Draw(uint64_t seed, bool trace);
  void Step();
  bool IsPrimary(int n);
  static ReplicationOffset SyncedOffset(const Server& s);
  void SendConfirmation(int replica);
  Node& Refreshed(int n);
  void ReportConfirmations(int n);
  ReplicationOffset CommitOffset(int n);
  void Commit(int n);
  void Write();

  // ---- which values must survive (sync_checker.cc)
  bool Has(int n, Slot slot, uint64_t value) const;
  bool HasAllVisible(int n, Slot slot, const Part& part) const;
  void Check(int n, Slot slot, Part& part, const char* when);
  void CheckLongestCopyLeads(int n);
  void MakeVisible(int primary, const LogEntry& entry, Part& part);
  void Track(int n, Slot slot, Part& part, bool is_new, bool just_recorded);
  void TrackInSyncCopies(int n, bool just_recorded = false);
  void NoticeRemovals(int n);
  void OnMemberRemoved(int primary, const NodeId& id);
  void OnGroupFounded(int primary);
  void DropRemovedMembers(int primary);
  StoredValues Stored(int n) const;
  void AssumeLost(int n);
  void DiscountWhatIsStored(int n);
  void NoticeLosses();
  void ExcuseLosses();
  void ExcuseLosses(Slot slot, Part& part);

  // ---- faults, and the operator who repairs them (sync_faults.cc)
  void Suffer();
  int OwnerOf(Slot slot);
  void Cause(int n = -1);  // -1: to any node
  void StrikeNewPrimary(int n);
  void AfterStepInCluster(int n);
  void CutPowerOfInSyncCopies(int primary);
  void LoseData(int n);
  void LoseVolume(int n);
  void ChangeVoters(int n);
  void MendLater();
  void FailOver(int n);
  void Migrate(Slot slot, int source);
  bool IsSettledAt(Slot slot, int owner);
  void ReplaceLostNode();
  void ForceLostVoters();
  bool AllAcceptWrites();
  void Recover();

  Random random_;
  const bool asynchronous_;
  bool always_ = false, forces_ = false, loses_volumes_ = false, changes_voters_ = false, has_empty_shard_ = false;
  bool strikes_new_primaries_ = false;
  std::function<void(World&)> script_;
  std::string shape_;
  World world_;
  std::vector<Node> nodes_;
  std::map<NodeId, int> index_of_;
  std::map<int, NodeId> id_of_;  // the latest
  std::map<Slot, SlotHistory> slots_;
  std::set<uint64_t> seen_;                  // values that have been visible
  std::map<int, StoredValues> lost_;         // what each node lacks for a good reason, such as its own crash
  std::map<int, cluster::Epoch> struck_in_;  // the config epoch of each node's last promotion
  KeyMigration keys_{world_, random_, [this](int n) { return At(n).committed; }};
  int lost_node_ = -1, voter_changes_ = 0;
  NodeId lost_id_, lost_shard_;
  uint64_t steps_ = 0;
  bool writing_ = false, suffering_ = false, forced_ = false, files_lost_ = false;
};

// With `asynchronous`, the nodes run without the option and commit at once. The checks must then find losses.
LifeResult RunWithSyncReplication(uint64_t seed, bool trace, bool asynchronous = false);

}  // namespace tessera::sim
