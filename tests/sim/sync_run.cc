#include "tests/sim/sync_run.h"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "fmt/core.h"
#include "tests/sim/world.h"

namespace tessera::sim {

// Plays the part of the server's data path: confirmations, commits and refusals.
class SyncRun {
 public:
  SyncRun(uint64_t seed, bool trace, bool asynchronous)
      : random_(seed * 0x9e3779b97f4a7c15ULL + 3), asynchronous_(asynchronous), world_(Draw(seed, trace)) {}

  LifeResult Run() {
    nodes_.resize(static_cast<size_t>(world_.size()));
    world_.is_committed = [this](int n) { return asynchronous_ || At(n).committed >= world_.server(n).log.size(); };
    world_.after_step = [this](int n) {
      const cluster::InSyncState& state = world_.core(n).in_sync();
      const bool recorded = state.may_write && (!At(n).may_write || At(n).members != state.members);
      At(n).may_write = state.may_write;
      At(n).members = state.members;
      if (recorded) TrackInSyncCopies(n, /*just_recorded=*/true);
    };
    Step();
    world_.CreateCluster();
    if (!world_.violated() && !world_.RunUntil(kPatienceMs, [this] { return AllAcceptWrites(); }))
      world_.Violate("the in-sync sets do not form");
    if (!world_.violated()) Suffer();
    if (!world_.violated()) Recover();
    if (world_.config().trace)
      for (int n = 0; n < world_.size(); ++n)
        if (world_.IsAlive(n)) fmt::print("---- n{}\n{}", n, world_.core(n).StateText());
    return {.violation = world_.violation(),
            .shape = shape_,
            .trace_hash = world_.trace_hash(),
            .lived_ms = world_.now(),
            .counters = world_.counters()};
  }

 private:
  static constexpr Millis kTimeoutMs = 500, kStepMs = 25, kPatienceMs = 40000;
  static constexpr size_t kSlotsUsed = 6;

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
    std::set<Slot> served;
    std::vector<NodeId> members;  // after its last step
    bool may_write = false;
  };
  struct SlotHistory {
    std::set<uint64_t> visible;
    std::set<int> in_sync;  // the nodes whose copies count
  };

  Node& At(int n) { return nodes_[static_cast<size_t>(n)]; }
  int AnyNode() { return static_cast<int>(random_.Below(world_.size())); }
  Slot AnySlot() {
    const size_t stride = world_.tracked_slots().size() / kSlotsUsed;
    return world_.tracked_slots()[static_cast<size_t>(random_.Below(kSlotsUsed)) * stride];
  }
  Millis AWhile() { return random_.Between(1, random_.Chance(0.5) ? 2 * kTimeoutMs : 5 * kTimeoutMs); }

  WorldConfig Draw(uint64_t seed, bool trace) {
    WorldConfig c = {.seed = seed};
    const int64_t shape = random_.Below(20);
    if (shape < 15) {
      c.options.group.name = "g";
      c.primaries = 1;
      c.spares = random_.Chance(0.2) ? 1 : 0;
      c.replicas = (shape == 0 ? 3 : 2) - c.spares;
    } else if (shape < 17) {
      c.options.all_vote = true;
      c.primaries = c.replicas = 2;
    } else {
      c.primaries = shape == 19 && random_.Chance(0.3) ? 5 : 3;
      c.replicas = c.primaries + (shape == 18 && random_.Chance(0.5) ? 2 : 0);
    }
    always_ = random_.Chance(0.5);
    forces_ = random_.Chance(0.03);
    c.options.node_timeout_ms = kTimeoutMs;
    c.options.repl_ping_replica_period_ms = 1000;
    c.options.require_full_coverage = false;
    c.options.in_sync = {.target = asynchronous_         ? 0
                                   : random_.Chance(0.7) ? -1
                                                         : 1,
                         .min = random_.Chance(0.5) ? 1 : 0};
    c.log_sync = always_ ? 1 : 0.05;
    c.clock_drift = random_.Chance(0.5) ? 0 : 0.01;
    c.full_sync_ms = random_.Chance(0.7) ? 100 : 2 * kTimeoutMs;
    c.write_every_ms = 0;
    c.taker_killed = 0.2;
    c.trace = trace;
    shape_ = fmt::format("{} {}+{}+{}, target {}, min {}{}{}",
                         c.options.in_group() ? "group"
                         : c.options.all_vote ? "all voters"
                                              : "cluster",
                         c.primaries, c.replicas, c.spares, c.options.in_sync.target, c.options.in_sync.min,
                         always_ ? ", appendfsync always" : "", forces_ ? ", forced failovers" : "");
    return c;
  }

  // ---- the data path

  void Step() {
    if (world_.violated()) return;
    NoticeLosses();
    for (int n = 0; n < world_.size(); ++n) SendConfirmation(n);
    const bool ticks = ++steps_ % (100 / kStepMs) == 0;
    for (int n = 0; n < world_.size(); ++n) {
      if (ticks && IsPrimary(n)) ReportConfirmations(n);
      if (IsPrimary(n)) Commit(n);
    }
    if (writing_) Write();
    world_.scheduler().After(kStepMs, [this] { Step(); });
  }

  bool IsPrimary(int n) {
    return world_.Serves(n) && !world_.server(n).following && world_.core(n).me().is(cluster::kPrimary);
  }

  static ReplicationOffset SyncedOffset(const Server& s) {
    const size_t synced = std::min(s.log_synced, s.log.size());
    return synced == 0 ? 0 : s.log[synced - 1].end;
  }

  void SendConfirmation(int replica) {
    const Server& s = world_.server(replica);
    if (!world_.Serves(replica) || !s.following || !s.link_up || s.resting || !s.core->in_sync().confirms) return;
    const int primary = s.link_node;
    const Server& p = world_.server(primary);
    const bool same_history =
        s.log.size() <= p.log.size() && (s.log.empty() || s.log.back().uid == p.log[s.log.size() - 1].uid);
    if (p.life != s.link_life || !IsPrimary(primary) || !same_history || s.primary != s.core->me().primary ||
        world_.network().Blocked(replica, primary))
      return;
    const Confirmed confirmed = {s.core->self(), s.life, s.core->in_sync().incarnation,
                                 always_ ? SyncedOffset(s) : s.offset()};
    world_.scheduler().After(random_.Below(kStepMs), [=, this, life = p.life, reign = At(primary).reign] {
      if (At(primary).life == life && At(primary).reign == reign) At(primary).confirmed[replica] = confirmed;
    });
  }

  // Nothing of an earlier process or reign counts.
  Node& Refreshed(int n) {
    Node& node = At(n);
    if (const uint64_t reign = world_.core(n).in_sync().reign; node.reign != reign)
      node = {.life = node.life, .reign = reign};
    return node;
  }

  void ReportConfirmations(int n) {
    Node& node = Refreshed(n);
    // The primary notices when a replica's process ends, but not when its power fails.
    std::erase_if(node.confirmed, [&](const auto& entry) {
      const Server& replica = world_.server(entry.first);
      return replica.life != entry.second.life && replica.powered;
    });
    cluster::Confirmations event = {.offset = world_.server(n).offset()};
    for (const auto& [replica, c] : node.confirmed) event.replicas.push_back({c.id, c.incarnation, c.offset});
    if (world_.core(n).in_sync().on) world_.Deliver(n, {event});
  }

  // Leases are left out, because the promise must not depend on them.
  ReplicationOffset CommitOffset(int n) {
    const Server& s = world_.server(n);
    if (asynchronous_) return s.offset();
    if (!s.core->in_sync().may_commit) return -1;
    ReplicationOffset offset = always_ ? SyncedOffset(s) : s.offset();
    for (const NodeId& id : s.core->in_sync().required) {
      ReplicationOffset confirmed = -1;
      for (const auto& [replica, c] : At(n).confirmed)
        if (c.id == id) confirmed = c.offset;
      offset = std::min(offset, confirmed);
    }
    return offset;
  }

  bool Has(int n, Slot slot, uint64_t value) const {
    const auto& data = world_.server(n).data;
    const auto values = data.find(slot);
    return values != data.end() && values->second.Has(value);
  }

  bool HasAllVisible(int n, Slot slot) {
    return std::ranges::all_of(slots_[slot].visible, [&](uint64_t value) { return Has(n, slot, value); });
  }

  void Check(int n, Slot slot, const char* when) {
    if (HasAllVisible(n, slot)) return;
    std::set<uint64_t>& visible = slots_[slot].visible;
    const auto lost = [&](uint64_t value) { return !Has(n, slot, value); };
    if (forced_) return world_.Count("sync: values lost after a forced failover", std::erase_if(visible, lost));
    world_.Violate(fmt::format("n{} lacks the visible value {} of slot {} {}", n, *std::ranges::find_if(visible, lost),
                               slot, when));
  }

  void Commit(int n) {
    Node& node = Refreshed(n);
    const Server& s = world_.server(n);
    const ReplicationOffset offset = CommitOffset(n);
    node.committed = std::min(node.committed, s.log.size());
    for (; node.committed < s.log.size() && s.log[node.committed].end <= offset; ++node.committed) {
      const LogEntry& entry = s.log[node.committed];
      if (entry.op != LogEntry::Op::kWrite || !s.core->me().slots.test(entry.slot) ||
          s.core->InTransit().test(entry.slot) || !Has(n, entry.slot, entry.value))
        continue;
      if (slots_[entry.slot].visible.contains(entry.value) || excused_.contains(entry.value)) continue;
      Check(n, entry.slot, "when it commits another");
      slots_[entry.slot].visible.insert(entry.value);
      world_.Count("sync: values committed");
    }
    TrackInSyncCopies(n);
  }

  void TrackInSyncCopies(int n, bool just_recorded = false) {
    const Core& core = world_.core(n);
    for (auto& [slot, history] : slots_) {
      if (!core.me().slots.test(slot)) continue;
      // After a promotion or a migration, or under a valid lease.
      const bool is_new = !At(n).served.contains(slot) && !core.ComparesWithReplicas();
      const bool reigns = just_recorded || (core.ok() && !core.in_doubt() && core.in_sync().may_write);
      At(n).served.insert(slot);
      if ((!is_new && !reigns) || !HasAllVisible(n, slot)) continue;
      // A promotion adds a copy. The others count until the new primary accepts writes.
      if (core.in_sync().may_write) history.in_sync.clear();
      history.in_sync.insert(n);
      for (const NodeId& id : core.in_sync().members)
        if (const auto known = index_of_.find(id); known != index_of_.end()) history.in_sync.insert(known->second);
    }
    std::erase_if(At(n).served, [&](Slot slot) { return !core.me().slots.test(slot); });
  }

  void NoticeLosses() {
    bool any_ended = false;
    for (int n = 0; n < world_.size(); ++n) {
      if (world_.IsAlive(n)) index_of_[world_.core(n).self()] = n;
      if (At(n).life == world_.server(n).life) continue;
      At(n) = {.life = world_.server(n).life, .served = At(n).served};
      any_ended = true;
    }
    if (any_ended) ExcuseLosses();
  }

  void ExcuseLosses() {
    for (auto& entry : slots_) {
      std::set<uint64_t> kept;
      for (const int n : entry.second.in_sync) {
        const Server& s = world_.server(n);
        for (const LogEntry& change : s.sync == Server::Sync::kLoading ? s.image : s.log)
          if (change.op == LogEntry::Op::kWrite && change.slot == entry.first) kept.insert(change.value);
      }
      if (entry.second.in_sync.empty()) continue;
      std::erase_if(entry.second.visible, [&](uint64_t value) {
        if (kept.contains(value)) return false;
        if (always_ && !files_lost_ && !forced_) world_.Violate(fmt::format("value {} is on no in-sync disk", value));
        world_.Count("sync: values lost with every in-sync copy");
        excused_.insert(value);
        return true;
      });
    }
  }

  void Write() {
    const Slot slot = AnySlot();
    bool asked = false;
    const int n = world_.Route(slot, &asked);
    if (n < 0 || world_.WritesPaused(n) || world_.server(n).held.test(slot)) return;
    if (!asynchronous_ && !world_.core(n).in_sync().may_write) return world_.Count("sync: writes refused");
    slots_.try_emplace(slot);
    world_.Append(n, LogEntry::Op::kWrite, slot, world_.next_uid_);
  }

  // ---- faults

  void Suffer() {
    writing_ = true;
    world_.Run(300);
    world_.mutable_config().effect_crash = random_.Chance(0.3) ? 0.02 : 0;
    world_.mutable_config().save_failure = random_.Chance(0.1) ? 0.05 : 0;
    const Millis end = world_.now() + 9 * kTimeoutMs, pace_ms = random_.Between(100, 2 * kTimeoutMs);
    while (!world_.violated() && world_.now() < end) {
      NoticeLosses();
      Cause();
      NoticeLosses();
      world_.Run(random_.Between(1, pace_ms));
      NoticeLosses();
      for (int n = 0; n < world_.size(); ++n)
        if (random_.Chance(0.25)) world_.Restart(n);
    }
  }

  int OwnerOf(Slot slot) {
    for (int n = 0; n < world_.size(); ++n)
      if (world_.IsAlive(n) && world_.core(n).me().slots.test(slot)) return n;
    return AnyNode();
  }

  void Cause() {
    const Slot slot = AnySlot();
    const int owner = OwnerOf(slot), n = random_.Chance(0.4) ? owner : AnyNode();
    switch (random_.Below(14)) {
      case 0:
        return world_.Crash(n, World::Death::kProcess);
      case 1:
        for (int i = 0, all = random_.Chance(0.3) ? 1 : 0; i < world_.size(); ++i)
          if (i == n || all != 0) world_.Crash(i, World::Death::kPower);
        return;
      case 2:  // a node without files
        if (always_ && random_.Chance(0.7)) return;
        files_lost_ = true;
        world_.Crash(n, World::Death::kProcess);
        world_.LoseData(n);
        world_.Count("sync: datasets lost");
        return ExcuseLosses();
      case 3:
        world_.Pause(n, random_.Chance(0.4) ? World::Clocks::kStandStill : World::Clocks::kGoOn);
        return world_.scheduler().After(AWhile(), [this, n] { world_.Resume(n); });
      case 4:
        world_.Isolate(n);
        return MendLater();
      case 5:  // the primary loses its replicas, but not the other voters
        for (int i = 0; i < world_.size(); ++i) {
          if (world_.server(i).link_node != owner || !random_.Chance(0.8)) continue;
          world_.Block(i, owner);
          world_.Block(owner, i);
        }
        return MendLater();
      case 6:
        for (int a = 0; a < world_.size(); ++a)
          for (int b = 0; b < world_.size(); ++b)
            if (random_.Chance(0.25)) world_.Block(a, b);
        return MendLater();
      case 7:
        return world_.HoldReplication(AnyNode(), AWhile(), static_cast<size_t>(random_.Below(2)));
      case 8:
        return world_.DelayNetwork(n, AnyNode(), random_.Between(1, 2 * kTimeoutMs), 0);
      case 9:
        world_.SetDisk(n, random_.Chance(0.3), false, random_.Between(10, kTimeoutMs));
        return world_.scheduler().After(AWhile(), [this, n] { world_.SetDisk(n, false, false, 0); });
      case 10:
      case 11:
        return FailOver(AnyNode());
      default:
        return Migrate(slot, owner);
    }
  }

  void MendLater() {
    world_.scheduler().After(AWhile(), [this] { world_.MendNetwork(); });
  }

  void FailOver(int n) {
    if (!world_.Running(n) || !world_.core(n).me().is(cluster::kReplica)) return;
    using cluster::FailoverMode;
    const FailoverMode mode = !forces_              ? FailoverMode::kPlain
                              : random_.Chance(0.5) ? FailoverMode::kForce
                                                    : FailoverMode::kTakeover;
    forced_ |= forces_;
    world_.Failover(n, mode);
  }

  void Migrate(Slot slot, int source) {
    const int target = OwnerOf(AnySlot());
    if (world_.config().options.in_group() || world_.ReshardRunning() || !IsPrimary(target) ||
        (!asynchronous_ && !world_.core(target).in_sync().may_write))
      return;
    world_.MigrateAtomically(SlotSet().set(slot), source, target);
  }

  // A primary that a failover has split off its shard may have no replica.
  bool AllAcceptWrites() {
    for (int n = 0; n < world_.size() && !asynchronous_; ++n) {
      if (!world_.IsAlive(n) || world_.core(n).me().slot_count == 0) continue;
      const Core& core = world_.core(n);
      const bool has_replica =
          std::ranges::any_of(core.nodes(), [&](const auto& node) { return node.second.primary == core.self(); });
      if (!core.in_sync().may_commit || (has_replica && (!core.in_sync().may_write || core.in_sync().members.empty())))
        return false;
    }
    return true;
  }

  void Recover() {
    NoticeLosses();
    world_.Heal();
    std::string why;
    const auto settled = [&] {
      why = "a primary refuses writes";
      for (int n = 0; n < world_.size(); ++n)
        if (world_.IsAlive(n) && world_.core(n).ManualFailoverInProgress()) return false;
      return !world_.ReshardRunning() && world_.Converged(&why) && AllAcceptWrites();
    };
    if (!world_.RunUntil(kPatienceMs, settled)) return world_.Violate("no recovery: " + why);
    for (const auto& entry : slots_) Check(OwnerOf(entry.first), entry.first, "at the end");
  }

  Random random_;
  const bool asynchronous_;
  bool always_ = false, forces_ = false;
  std::string shape_;
  World world_;
  std::vector<Node> nodes_;
  std::map<NodeId, int> index_of_;
  std::map<Slot, SlotHistory> slots_;
  std::set<uint64_t> excused_;
  uint64_t steps_ = 0;
  bool writing_ = false, forced_ = false, files_lost_ = false;
};

LifeResult RunWithSyncReplication(uint64_t seed, bool trace, bool asynchronous) {
  return SyncRun(seed, trace, asynchronous).Run();
}

}  // namespace tessera::sim
