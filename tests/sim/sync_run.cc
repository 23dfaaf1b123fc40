#include "tests/sim/sync_run.h"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "fmt/format.h"
#include "tests/sim/key_migration.h"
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
      for (const NodeId& id : At(n).members)
        if (state.may_commit && std::ranges::count(state.required, id) == 0) OnMemberRemoved(n, id);
      At(n).may_write = state.may_write;
      At(n).members = state.members;
      if (recorded) TrackInSyncCopies(n, /*just_recorded=*/true);
      if (!world_.config().options.in_group())
        AfterStepInCluster(n);
      else if (changes_voters_ && state.on)
        DropRemovedMembers(n);
    };
    world_.after_replication = [this](int n) { keys_.ApplyMarks(n); };
    keys_.on_moved = [this](Slot slot, const std::vector<uint64_t>& values) {
      for (const uint64_t value : values)
        if (slots_[slot].owned.visible.erase(value) != 0) slots_[slot].imported.visible.insert(value);
    };
    Step();
    world_.CreateCluster();
    if (has_empty_shard_) world_.Replicate(world_.size() - 1, world_.size() - 2);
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
    std::set<Slot> served, imported;
    bool accepts = false;         // slots that it has not claimed yet
    std::vector<NodeId> members;  // after its last step
    bool may_write = false;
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
  Slot AnySlot() {
    const size_t stride = world_.tracked_slots().size() / kSlotsUsed;
    return world_.tracked_slots()[static_cast<size_t>(random_.Below(kSlotsUsed)) * stride];
  }
  Millis AWhile() { return random_.Between(1, random_.Chance(0.5) ? 2 * kTimeoutMs : 5 * kTimeoutMs); }

  WorldConfig Draw(uint64_t seed, bool trace) {
    WorldConfig c = {.seed = seed};
    const int64_t shape = random_.Below(40);
    if (shape < 26) {
      c.options.group.name = "g";
      c.primaries = 1;
      c.spares = random_.Chance(0.2) ? 1 : 0;
      c.replicas = (shape < 3 ? 3 : 2) - c.spares;
    } else if (shape < 33) {
      c.options.all_vote = true;
      has_empty_shard_ = shape == 32;
      c.primaries = c.replicas = has_empty_shard_ ? 1 : 2;
    } else {
      has_empty_shard_ = shape == 37 && random_.Chance(0.3);
      c.primaries = shape == 39 && random_.Chance(0.3) ? 5 : 3;
      c.replicas = c.primaries + (shape == 38 && random_.Chance(0.5) ? 2 : 0);
    }
    if (has_empty_shard_) {
      c.spares = 2;
      c.options.allow_replica_migration = false;
    }
    loses_volumes_ = random_.Chance(0.25);
    changes_voters_ = (c.options.in_group() || c.options.all_vote) && random_.Chance(0.25);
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
    shape_ = fmt::format("{} {}+{}+{}, target {}, min {}{}{}{}{}",
                         c.options.in_group() ? "group"
                         : c.options.all_vote ? "all voters"
                                              : "cluster",
                         c.primaries, c.replicas, c.spares, c.options.in_sync.target, c.options.in_sync.min,
                         always_ ? ", appendfsync always" : "", forces_ ? ", forced failovers" : "",
                         loses_volumes_ ? ", lost volumes" : "", changes_voters_ ? ", changes of the voters" : "");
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
      if (IsPrimary(n) && !world_.config().options.in_group()) keys_.SendMarks(n);
      if (IsPrimary(n)) Commit(n);
    }
    if (writing_) Write();
    keys_.Step();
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
    if (!world_.Serves(replica) || !s.following || !s.link_up || s.resting || !s.core->in_sync().confirms ||
        s.disk.silenced)
      return;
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
      node = {.life = node.life, .reign = reign, .imported = node.imported};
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
    if (!s.core->in_sync().may_commit || s.core->in_sync().delays_commits || s.disk.silenced) return -1;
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

  bool HasAllVisible(int n, Slot slot, const Part& part) const {
    return std::ranges::all_of(part.visible, [&](uint64_t value) { return Has(n, slot, value); });
  }

  void Check(int n, Slot slot, Part& part, const char* when) {
    if (HasAllVisible(n, slot, part)) return;
    const auto lost = [&](uint64_t value) { return !Has(n, slot, value); };
    if (forced_) return world_.Count("sync: values lost after a forced failover", std::erase_if(part.visible, lost));
    world_.Violate(fmt::format("n{} lacks the visible value {} of slot {} {}; the in-sync copies were on nodes {}", n,
                               *std::ranges::find_if(part.visible, lost), slot, when, fmt::join(part.in_sync, " ")));
  }

  void Commit(int n) {
    Node& node = Refreshed(n);
    const Server& s = world_.server(n);
    const ReplicationOffset offset = CommitOffset(n);
    node.committed = std::min(node.committed, s.log.size());
    for (; node.committed < s.log.size() && s.log[node.committed].end <= offset; ++node.committed) {
      const LogEntry& entry = s.log[node.committed];
      if (entry.op != LogEntry::Op::kWrite || !Has(n, entry.slot, entry.value) || !seen_.insert(entry.value).second)
        continue;
      const bool owns = s.core->me().slots.test(entry.slot);
      if (owns ? s.core->InTransit().test(entry.slot) : s.core->ImportingFrom(entry.slot) == nullptr) {
        seen_.erase(entry.value);
        continue;
      }
      SlotHistory& history = slots_[entry.slot];
      if (owns) Check(n, entry.slot, history.owned, "when it commits another");
      if (s.core->MigratingTo(entry.slot) == nullptr && !history.copied && !(owns && history.mark_lost))
        Check(n, entry.slot, history.imported, "when it commits another");
      (owns ? history.owned : history.imported).visible.insert(entry.value);
      world_.Count("sync: values committed");
    }
    TrackInSyncCopies(n);
  }

  // `is_new`: after a promotion or a migration.
  void Track(int n, Slot slot, Part& part, bool is_new, bool just_recorded) {
    const Core& core = world_.core(n);
    const bool reigns = just_recorded || (core.ok() && !core.in_doubt() && core.in_sync().may_write);
    if (((!is_new || core.ComparesWithReplicas()) && !reigns) || !HasAllVisible(n, slot, part)) return;
    // A promotion adds a copy. The others count until the new primary accepts writes.
    if (core.in_sync().may_write) part.in_sync.clear();
    part.in_sync.insert(n);
    for (const NodeId& id : core.in_sync().members)
      if (const auto known = index_of_.find(id); known != index_of_.end()) part.in_sync.insert(known->second);
  }

  void TrackInSyncCopies(int n, bool just_recorded = false) {
    const Core& core = world_.core(n);
    const SlotSet in_transit = core.InTransit();
    Node& node = At(n);
    for (auto& [slot, history] : slots_) {
      const bool arrives = core.in_sync().arriving.test(slot);
      if (arrives || core.ImportingFrom(slot) != nullptr) {
        // Until the end of an atomic migration, each shard has all values, and may lose them by itself.
        if (arrives && history.imported.visible.empty() && !std::exchange(history.copied, true))
          history.imported.visible = history.owned.visible;
        Track(n, slot, history.imported, node.imported.insert(slot).second, just_recorded);
        continue;
      }
      const bool was_imported = node.imported.erase(slot) != 0;
      if (!core.me().slots.test(slot)) {
        node.served.erase(slot);
        continue;
      }
      if (was_imported && core.me().shard_id != history.shard) {
        if (!history.copied) history.imported.visible.merge(history.owned.visible);
        history = {.owned = history.imported, .shard = core.me().shard_id};
      }
      if (history.shard.empty()) history.shard = core.me().shard_id;
      if (core.me().shard_id != history.shard && in_transit.test(slot)) continue;
      if (history.copied && !in_transit.test(slot) && core.in_sync().may_write && !core.in_doubt())
        history = {.owned = history.owned, .shard = history.shard};
      Track(n, slot, history.owned, node.served.insert(slot).second, just_recorded);
    }
  }

  // Its copy no longer counts.
  void OnMemberRemoved(int primary, const NodeId& id) {
    const auto member = index_of_.find(id);
    if (member == index_of_.end() || id != id_of_[member->second]) return;
    for (auto& [slot, history] : slots_)
      for (Part* part : {&history.owned, &history.imported})
        if (part->in_sync.contains(primary) && part->in_sync.erase(member->second) != 0) ExcuseLosses(slot, *part);
  }

  // The operator has removed them from the group.
  void DropRemovedMembers(int primary) {
    for (const auto& [id, n] : index_of_) {
      if (id != id_of_[n] || world_.core(primary).Find(id.view()) != nullptr) continue;
      files_lost_ = true;
      OnMemberRemoved(primary, id);
    }
  }

  void NoticeLosses() {
    bool any_ended = false;
    for (int n = 0; n < world_.size(); ++n) {
      if (world_.IsAlive(n)) index_of_[id_of_[n] = world_.core(n).self()] = n;
      if (At(n).life == world_.server(n).life) continue;
      At(n) = {.life = world_.server(n).life, .served = At(n).served, .imported = At(n).imported};
      any_ended = true;
    }
    if (any_ended) ExcuseLosses();
  }

  void ExcuseLosses() {
    for (auto& [slot, history] : slots_) {
      ExcuseLosses(slot, history.owned);
      ExcuseLosses(slot, history.imported);
      const auto has_mark = [this, slot = slot](int n) { return keys_.HasReplicatedMark(n, slot); };
      history.mark_lost |= keys_.running() && (!always_ || files_lost_) && !history.imported.visible.empty() &&
                           std::ranges::none_of(history.owned.in_sync, has_mark);
    }
  }

  void ExcuseLosses(Slot slot, Part& part) {
    if (part.in_sync.empty()) return;
    std::set<uint64_t> kept;
    for (const int n : part.in_sync) {
      const Server& s = world_.server(n);
      for (const LogEntry& change : s.sync == Server::Sync::kLoading ? s.image : s.log)
        if (change.op == LogEntry::Op::kWrite && change.slot == slot) kept.insert(change.value);
    }
    std::erase_if(part.visible, [&](uint64_t value) {
      if (kept.contains(value)) return false;
      if (always_ && !files_lost_ && !forced_) world_.Violate(fmt::format("value {} is on no in-sync disk", value));
      world_.Count("sync: values lost with every in-sync copy");
      return true;
    });
  }

  void Write() {
    const Slot slot = AnySlot();
    bool asked = false;
    const int n = world_.Route(slot, &asked);
    if (n < 0 || world_.WritesPaused(n) || world_.server(n).held.test(slot)) return;
    if (asked && !keys_.MayAsk(slot)) return;
    if (!asynchronous_ && !world_.core(n).in_sync().may_write) return world_.Count("sync: writes refused");
    slots_.try_emplace(slot);
    world_.Append(n, LogEntry::Op::kWrite, slot, world_.next_uid_);
  }

  // ---- faults

  void Suffer() {
    writing_ = suffering_ = true;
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
    switch (random_.Below(world_.config().options.in_group() ? 14 : 19)) {
      case 0:
        return world_.Crash(n, World::Death::kProcess);
      case 1:
        for (int i = 0, all = random_.Chance(0.3) ? 1 : 0; i < world_.size(); ++i)
          if (i == n || all != 0) world_.Crash(i, World::Death::kPower);
        return;
      case 2:  // a node without files
        if (always_ && random_.Chance(0.7)) return;
        return LoseData(n);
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
      case 12:
        return loses_volumes_ ? LoseVolume(n) : void();
      case 13:
        return changes_voters_ ? ChangeVoters(AnyNode()) : void();
      default:
        return Migrate(slot, owner);
    }
  }

  // The moments around a change of a slot's owner are too short to be hit by chance.
  void AfterStepInCluster(int n) {
    keys_.SendMarks(n);
    const bool accepts = world_.core(n).in_sync().arriving.any();
    if (std::exchange(At(n).accepts, accepts) == accepts) return;
    TrackInSyncCopies(n);
    if (!suffering_ || random_.Chance(0.6)) return;
    world_.Count("sync: faults at a change of a slot's owner");
    world_.scheduler().After(0, [this, n] {
      const int victim = random_.Chance(0.6) ? n : AnyNode();
      for (int other = 0; other < world_.size(); ++other)
        if (random_.Chance(0.6)) world_.Block(victim, other);
      MendLater();
      world_.scheduler().After(random_.Below(50), [this, victim] {
        if (!suffering_ || random_.Chance(0.3)) return;
        random_.Chance(0.3) && (!always_ || files_lost_) ? LoseData(victim)
                                                         : world_.Crash(victim, World::Death::kPower);
      });
    });
  }

  void LoseData(int n) {
    files_lost_ = true;
    world_.Crash(n, World::Death::kProcess);
    world_.LoseData(n);
    world_.Trace(n, "loses its data");
    world_.Count("sync: datasets lost");
    ExcuseLosses();
  }

  // A cluster needs an operator for this, who replaces one node.
  void LoseVolume(int n) {
    const bool in_cluster = !world_.config().options.in_group();
    if (in_cluster && (!world_.IsAlive(n) || changes_voters_ || lost_node_ >= 0)) return;
    if (in_cluster) {
      lost_node_ = n;
      lost_id_ = world_.core(n).self();
      lost_shard_ = world_.core(n).me().shard_id;
    }
    LoseData(n);
    world_.LoseVolume(n);
    world_.Count("sync: volumes lost");
  }

  // The operator changes an option on one node after the other.
  void ChangeVoters(int n) {
    const bool in_group = world_.config().options.in_group(), back = ++voter_changes_ % 2 == 0;
    for (int i = 0; i < world_.size(); ++i)
      world_.scheduler().After(random_.Below(kTimeoutMs), [=, this, change = voter_changes_] {
        if (suffering_ && change == voter_changes_) world_.Configure(i, back || !in_group ? -1 : n, back || in_group);
      });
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
    const int target = has_empty_shard_ && random_.Chance(0.7) ? world_.size() - 2 : OwnerOf(AnySlot());
    if (world_.config().options.in_group() || world_.ReshardRunning() || keys_.running() || !IsPrimary(target) ||
        target == lost_node_ || (!asynchronous_ && !world_.core(target).in_sync().may_write))
      return;
    // A real target refuses this.
    const cluster::NodeView* owner = world_.core(target).OwnerOf(slot);
    if (owner == nullptr || world_.IndexOf(owner->id) != source || world_.core(target).in_sync().arriving.test(slot))
      return;
    const bool by_key = !asynchronous_ && random_.Chance(0.5) && IsSettledAt(slot, source);
    world_.Trace(source,
                 fmt::format("is to move slot {} to n{} {}", slot, target, by_key ? "key by key" : "atomically"));
    world_.history().Moving(slot, world_.now() + kPatienceMs);  // its target may raise its epoch against the source
    if (by_key) return keys_.Start(slot, source, target);
    world_.MigrateAtomically(SlotSet().set(slot), source, target);
  }

  // Like redis-cli, the operator moves no slot that the nodes disagree about.
  bool IsSettledAt(Slot slot, int owner) {
    for (int n = 0; n < world_.size(); ++n) {
      if (!world_.IsAlive(n) || n == lost_node_) continue;
      const Core& core = world_.core(n);
      if (!IsPrimary(owner) || core.OwnerOf(slot) == nullptr || core.OwnerOf(slot)->id != world_.core(owner).self())
        return false;
    }
    return IsPrimary(owner);
  }

  // The best replica is forced to take over if none does by itself. By itself, that excuses no loss.
  void ReplaceLostNode() {
    const auto has_successor = [this] {
      for (int n = 0; n < world_.size(); ++n) {
        const cluster::NodeView* lost = world_.core(n).Find(lost_id_.view());
        if (lost != nullptr && (lost->slot_count != 0 || world_.core(n).me().primary == lost_id_)) return false;
      }
      return true;
    };
    bool was_forced = false;
    while (!world_.RunUntil(10 * kTimeoutMs, has_successor) && !world_.violated() && world_.now() < kPatienceMs) {
      int best = -1;
      for (int n = 0; n < world_.size(); ++n)
        if (world_.core(n).me().primary == lost_id_ &&
            (best < 0 || world_.server(n).offset() > world_.server(best).offset()))
          best = n;
      if (best < 0) continue;
      // A shard that has no slots and imports none cannot fail over, and is dissolved.
      if (std::exchange(was_forced, true) && world_.core(best).Find(lost_id_.view())->slot_count == 0) {
        for (int n = 0; n < world_.size(); ++n)
          if (world_.core(n).InTransit().any())
            return world_.Violate("a source waits for a shard that cannot fail over");
        keys_.Abandon();
        lost_shard_ = world_.core(OwnerOf(0)).me().shard_id;
        world_.Replicate(best, OwnerOf(0));
      } else {
        forced_ |= keys_.running();  // the replica may lack the mark that leads to the keys that have moved
        world_.Failover(best, cluster::FailoverMode::kForce);
      }
    }
    world_.Run(2 * kTimeoutMs);
    for (int n = 0; n < world_.size(); ++n) world_.Forget(n, lost_id_);
    world_.Meet(lost_node_, (lost_node_ + 1) % world_.size());
    world_.RunUntil(kPatienceMs, [this] {
      for (int n = 0; n < world_.size(); ++n)
        if (n != lost_node_ && IsPrimary(n) && world_.core(n).me().shard_id == lost_shard_)
          return world_.Replicate(lost_node_, n).empty();
      return true;
    });
  }

  // A group cannot tell that its voters are gone if they lost their volumes while the list of members was different.
  void ForceLostVoters() {
    const cluster::InfoFigures figures = world_.core(0).Figures();
    if (!loses_volumes_ || !(changes_voters_ || forced_) || figures.reachable_voters > figures.voters / 2) return;
    world_.Count("sync: groups whose voters an operator had to force");
    forced_ = true;
    world_.Failover(0, cluster::FailoverMode::kTakeover);
  }

  // A primary that a failover has split off its shard may have no replica.
  bool AllAcceptWrites() {
    for (int n = 0; n < world_.size() && !asynchronous_; ++n) {
      if (!world_.IsAlive(n) || !world_.core(n).in_sync().on) continue;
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
    suffering_ = false;
    world_.Heal();
    if (lost_node_ >= 0) ReplaceLostNode();
    std::string why;
    const auto settled = [&] {
      why = "a primary refuses writes";
      for (int n = 0; n < world_.size(); ++n)
        if (world_.IsAlive(n) && world_.core(n).ManualFailoverInProgress()) return false;
      if (!world_.Converged(&why) || !AllAcceptWrites()) return false;
      why = "a slot migration does not end";
      for (int n = 0; n < world_.size(); ++n)
        if (world_.core(n).InTransit().any() || world_.core(n).in_sync().arriving.any()) return false;
      return !world_.ReshardRunning() && (!keys_.running() || forced_);
    };
    if (!world_.RunUntil(kPatienceMs / 2, settled) && !world_.violated() && world_.config().options.in_group())
      ForceLostVoters();
    if (!world_.RunUntil(kPatienceMs / 2, settled)) return world_.Violate("no recovery: " + why);
    for (auto& [slot, history] : slots_)
      for (Part* part : {&history.owned, &history.imported})
        if (part == &history.owned || !history.copied) Check(OwnerOf(slot), slot, *part, "at the end");
  }

  Random random_;
  const bool asynchronous_;
  bool always_ = false, forces_ = false, loses_volumes_ = false, changes_voters_ = false, has_empty_shard_ = false;
  std::string shape_;
  World world_;
  std::vector<Node> nodes_;
  std::map<NodeId, int> index_of_;
  std::map<int, NodeId> id_of_;  // the latest
  std::map<Slot, SlotHistory> slots_;
  std::set<uint64_t> seen_;  // values that have been visible
  KeyMigration keys_{world_, random_, [this](int n) { return At(n).committed; }};
  int lost_node_ = -1, voter_changes_ = 0;
  NodeId lost_id_, lost_shard_;
  uint64_t steps_ = 0;
  bool writing_ = false, suffering_ = false, forced_ = false, files_lost_ = false;
};

LifeResult RunWithSyncReplication(uint64_t seed, bool trace, bool asynchronous) {
  return SyncRun(seed, trace, asynchronous).Run();
}

}  // namespace tessera::sim
