// The faults of a run with synchronous replication, and the operator who repairs what needs one.
#include <algorithm>
#include <utility>

#include "fmt/format.h"
#include "tests/sim/sync_run.h"

namespace tessera::sim {

void SyncRun::Suffer() {
  writing_ = suffering_ = true;
  world_.Run(300);
  if (script_) return script_(world_);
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

int SyncRun::OwnerOf(Slot slot) {
  for (int n = 0; n < world_.size(); ++n)
    if (world_.IsAlive(n) && world_.core(n).me().slots.test(slot)) return n;
  return AnyNode();
}

void SyncRun::Cause(int n) {
  const Slot slot = AnySlot();
  const int owner = OwnerOf(slot);
  if (n < 0) n = random_.Chance(0.4) ? owner : AnyNode();
  switch (random_.Below(world_.config().options.in_group() ? 14 : 19)) {
    case 0:
      world_.Crash(n, World::Death::kProcess);
      if (random_.Chance(0.5)) world_.Restart(n);  // a supervisor
      return;
    case 1:
      if (random_.Chance(0.3)) return CutPowerOfInSyncCopies(owner);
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
      if (random_.Chance(0.3)) world_.HangDisk(n);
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

// A new primary depends on its predecessor's members only for a moment.
void SyncRun::StrikeNewPrimary(int n) {
  const cluster::NodeView& me = world_.core(n).me();
  if (me.slot_count == 0 || std::exchange(struck_in_[n], me.config_epoch) == me.config_epoch || !suffering_) return;
  for (int fault = 0; fault < 2; ++fault)
    world_.scheduler().After(random_.Below(random_.Chance(0.5) ? 10 : kTimeoutMs), [this, n, fault] {
      if (!suffering_) return;
      world_.Count("sync: faults just after a promotion");
      NoticeLosses();
      Cause(fault == 0 ? n : AnyNode());
      NoticeLosses();
    });
}

// The moments around a change of a slot's owner are too short to be hit by chance.
void SyncRun::AfterStepInCluster(int n) {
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
      random_.Chance(0.3) && (!always_ || files_lost_) ? LoseData(victim) : world_.Crash(victim, World::Death::kPower);
    });
  });
}

void SyncRun::CutPowerOfInSyncCopies(int primary) {
  if (!world_.IsAlive(primary)) return;
  for (const NodeId& id : world_.core(primary).in_sync().required)
    if (const int n = world_.IndexOf(id); n >= 0) world_.Crash(n, World::Death::kPower);
  world_.Crash(primary, World::Death::kPower);
  world_.Count("sync: power losses of every in-sync copy");
}

void SyncRun::LoseData(int n) {
  files_lost_ = true;
  world_.Crash(n, World::Death::kProcess);
  world_.LoseData(n);
  world_.Trace(n, "loses its data");
  world_.Count("sync: datasets lost");
  ExcuseLosses();
}

// A cluster needs an operator for this, who replaces one node.
void SyncRun::LoseVolume(int n) {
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
void SyncRun::ChangeVoters(int n) {
  const bool in_group = world_.config().options.in_group(), back = ++voter_changes_ % 2 == 0;
  for (int i = 0; i < world_.size(); ++i)
    world_.scheduler().After(random_.Below(kTimeoutMs), [=, this, change = voter_changes_] {
      if (suffering_ && change == voter_changes_) world_.Configure(i, back || !in_group ? -1 : n, back || in_group);
    });
}

void SyncRun::MendLater() {
  world_.scheduler().After(AWhile(), [this] { world_.MendNetwork(); });
}

void SyncRun::FailOver(int n) {
  if (!world_.Running(n) || !world_.core(n).me().is(cluster::kReplica)) return;
  using cluster::FailoverMode;
  const FailoverMode mode = !forces_              ? FailoverMode::kPlain
                            : random_.Chance(0.5) ? FailoverMode::kForce
                                                  : FailoverMode::kTakeover;
  forced_ |= forces_;
  world_.Failover(n, mode);
}

void SyncRun::Migrate(Slot slot, int source) {
  const int target = has_empty_shard_ && random_.Chance(0.7) ? world_.size() - 2 : OwnerOf(AnySlot());
  if (world_.config().options.in_group() || world_.ReshardRunning() || keys_.running() || !IsPrimary(target) ||
      target == lost_node_ || (!asynchronous_ && !world_.core(target).in_sync().may_write))
    return;
  // A real target refuses this.
  const cluster::NodeView* owner = world_.core(target).OwnerOf(slot);
  if (owner == nullptr || world_.IndexOf(owner->id) != source || world_.core(target).in_sync().arriving.test(slot))
    return;
  const bool by_key = !asynchronous_ && random_.Chance(0.5) && IsSettledAt(slot, source);
  world_.Trace(source, fmt::format("is to move slot {} to n{} {}", slot, target, by_key ? "key by key" : "atomically"));
  world_.history().Moving(slot, world_.now() + kPatienceMs);  // its target may raise its epoch against the source
  if (by_key) return keys_.Start(slot, source, target);
  world_.MigrateAtomically(SlotSet().set(slot), source, target);
}

// Like redis-cli, the operator moves no slot that the nodes disagree about.
bool SyncRun::IsSettledAt(Slot slot, int owner) {
  for (int n = 0; n < world_.size(); ++n) {
    if (!world_.IsAlive(n) || n == lost_node_) continue;
    const Core& core = world_.core(n);
    if (!IsPrimary(owner) || core.OwnerOf(slot) == nullptr || core.OwnerOf(slot)->id != world_.core(owner).self())
      return false;
  }
  return IsPrimary(owner);
}

// The best replica is forced to take over if none does by itself. By itself, that excuses no loss.
void SyncRun::ReplaceLostNode() {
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
        if (world_.core(n).InTransit().any()) return world_.Violate("a source waits for a shard that cannot fail over");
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
    // The shard's primary may still be loading its files.
    for (int n = 0; n < world_.size(); ++n)
      if (world_.IsAlive(n) && world_.server(n).starting) return false;
    return true;
  });
}

// A group cannot tell that its voters are gone if they lost their volumes while the list of members was different.
void SyncRun::ForceLostVoters() {
  const cluster::InfoFigures figures = world_.core(0).Figures();
  if (!loses_volumes_ || !(changes_voters_ || forced_) || figures.reachable_voters > figures.voters / 2) return;
  world_.Count("sync: groups whose voters an operator had to force");
  forced_ = true;
  world_.Failover(0, cluster::FailoverMode::kTakeover);
}

// A primary that a failover has split off its shard may have no replica.
bool SyncRun::AllAcceptWrites() {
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

void SyncRun::Recover() {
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
  // The target of a migration may claim the slot before it learns that a forced failover has replaced it. The source
  // then gives the slot up, and the target's successor has not inherited the claim.
  if (forced_) keys_.AssignUnownedSlot();
  if (!world_.RunUntil(kPatienceMs / 2, settled)) return world_.Violate("no recovery: " + why);
  for (auto& [slot, history] : slots_)
    for (Part* part : {&history.owned, &history.imported})
      if (part == &history.owned || !history.copied) Check(OwnerOf(slot), slot, *part, "at the end");
}

}  // namespace tessera::sim
