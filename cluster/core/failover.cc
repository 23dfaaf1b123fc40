// The changes of this node's role that involve several parts: manual failovers, hand-overs, promotions, and the
// comparison of a restarted primary with its replicas.
#include <algorithm>

#include "cluster/copies/restart.h"
#include "cluster/core/core_impl.h"
#include "cluster/voting/departure.h"

namespace tessera::cluster {
namespace {

constexpr Millis kRestartRetryMsMin = 1000, kRestartRetryMsMax = 5000;

}  // namespace

// ---- promotions ----

void Core::Impl::TakeOverPrimary() {
  const NodeView* old = nodes.PrimaryOf(me());
  if (!IsReplica(me()) || old == nullptr) return;
  const SlotSet slots = old->slots;
  late_slots.OnPromoted(*old);
  voter.OnPromoted(*old);
  // A forced promotion with another shard's keys: they are outdated copies, and are dropped.
  if (copy.state() == CopyState::kForeign) emptied = ~slots;
  BecomeKnownPrimary(&me());
  ReconcileReplication();
  ForEachSlot(slots, [&](Slot slot) { AssignSlot(slot, &me()); });
  Emit(Notice("Took over {} slots from {} with config epoch {}; announcing it to all nodes", slots.count(),
              NodeName(*old), me().config_epoch));
  UpdateState();
  WantDurableSave();
  UpdateInSync();  // the claim needs the new term beside it
  BroadcastPong(PongTo::kEverybody);
  Apply(hand_over.EndManualFailover());
  election.Cancel();
}

void Core::Impl::FoundGroup() {
  me().config_epoch = current_epoch = MaxEpoch() + 1;
  voter.set_last_vote_epoch(current_epoch);
  // Before it joined, this node may have replicated without the core's knowledge.
  if (!following) Emit(BecomePrimary{});
  BecomeKnownPrimary(&me());
  ReconcileReplication();
  for (int slot = 0; slot < kSlotCount; ++slot) AssignSlot(static_cast<Slot>(slot), &me());
  election.Cancel();
  lease.set_minority_ms(0);
  UpdateState();
  WantDurableSave();
  BroadcastPong(PongTo::kEverybody);
}

// ---- manual failovers ----

Error Core::Impl::StartManualFailover(FailoverMode mode, bool primary_restarted) {
  // Without a majority of listed voters, no node gets a lease, not even after a takeover.
  if (mode == FailoverMode::kTakeover && rule().takeover_replaces_voters && !quorum().Count(IsReachable).reached()) {
    Apply(electorate.ForceReachable(group.NamesOfReachable(), "user request"));
    if (IsPrimary(me())) return {};
  }
  if (Error error = manual.CheckStart(mode)) return error;
  Apply(hand_over.EndManualFailover());
  Apply(manual.Start(mode, primary_restarted));
  if (mode != FailoverMode::kTakeover) return {};
  const NodeView& primary = *nodes.PrimaryOf(me());
  // After a restart, a replica has its primary's epoch. That may be the greatest, but would not win against it.
  if (!BumpConfigEpoch()) me().config_epoch = current_epoch = MaxEpoch() + 1;
  TakeOverPrimary();
  voter.OnTakeover(primary);
  return {};
}

void Core::Impl::OnManualFailoverRequest(const NodeView& sender, const Header& header) {
  if (options.in_group() && header.force_ack) {
    if (const Error error = ServesSlots(me()) ? StartGroupFailover({}) : Error())
      Emit(Warning("A member has requested a failover, which cannot start: {}", error.text()));
    return;
  }
  if (IsReplica(me()) && sender.id == me().primary)
    return Apply(manual.OnAskedToTakeOver(sender, header.copy, copy.state()));
  if (!IsPrimary(me()) || sender.primary != me().id) return;
  if (migrations.has_released())
    return Emit(Notice("Replica {} wants to take over: refused during a slot migration", NodeName(sender)));
  // If the same replica asks again, the pause goes on without a gap.
  if (manual.replica() != &sender) Apply(hand_over.EndManualFailover());
  Apply(manual.PauseFor(sender));
}

Error Core::StartGroupFailover(Millis now, const NodeId& to, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  return impl_->StartGroupFailover(to);
}

Error Core::Impl::StartGroupFailover(const NodeId& to) {
  // Its request would look like that of restart_hand_over.h, without the checks.
  if (LoadsFiles() && ServesSlots(me())) return "ERR the primary is loading its data";
  if (Error error = group.CheckFailover(to, manual.under_way() || hand_over.under_way())) return error;
  if (group.TakesOverItself(to)) return StartManualFailover(FailoverMode::kPlain);
  Apply(group.RequestFailover(to));
  return {};
}

void Core::Impl::CheckDisk() {
  disk_failover.Observe(now, options.node_timeout_ms, me(), nodes.all(), replication.disk_wait_ms);
  // Without a majority no replica can be elected, and the attempt would only make clients wait.
  if (LoadsFiles() || restart || manual.under_way() || hand_over.under_way() || now > lease.until_ms()) return;
  if (const NodeView* replica = disk_failover.NextSuccessor(now, options.node_timeout_ms, me(), nodes.all()))
    Apply({Warning("This node's disk {}: asking replica {} to take over",
                   replication.disk_wait_ms != 0 ? "does not respond" : "keeps failing", NodeName(*replica)),
           decide::RequestManualFailover{replica}});
}

// ---- hand-overs ----

Error Core::HandOver(Millis now, Millis limit_ms, std::vector<ReplicaProgress> online, Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  if (!ServesSlots(d.me())) return "ERR this node serves no slots";
  // Only this node knows which keys of those slots are elsewhere.
  if (d.HasOpenSlots() || d.migrations.has_released()) return "ERR slots are being moved from or to this node";
  std::vector<NodeId> candidates = d.hand_over.Candidates(std::move(online));
  if (candidates.empty()) return "ERR no replica is synchronised and healthy";
  d.Apply(d.hand_over.Start(std::move(candidates), limit_ms));
  return {};
}

void Core::CancelHandOver(Millis now, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  impl_->Apply(impl_->hand_over.Cancel());
  impl_->primary_wait.CancelStop();
  if (std::exchange(impl_->stopping_since_ms, 0) == 0) return;
  impl_->lease.EndTerm();
  impl_->UpdateState();
  impl_->BroadcastPong(Impl::PongTo::kEverybody);
}

void Core::BeginStop(Millis now, bool keeps_writes, Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  if (keeps_writes) d.Apply(d.primary_wait.BeginStop());
  if (!d.voters().listed() || d.options.in_group() || d.stopping_since_ms != 0) return;
  d.stopping_since_ms = now;
  d.election.Cancel();
  d.BroadcastPong(Impl::PongTo::kEverybody);
  d.Apply(AnnounceStop(d));
}

bool Core::stopping() const { return impl_->stopping_since_ms != 0; }

bool Core::MayExit() const { return cluster::MayExit(*impl_) && impl_->primary_wait.MayExit(); }

// The successor gives no votes before it has this message, so the next primary that leaves might find no majority. The
// message shows a primary without slots, because the successor too is to see this node as a primary that has failed.
void Core::Impl::TellSuccessor(const NodeView& successor) {
  if (!hand_over.IsSilent() || !successor.outbound_connected) return;
  Message message = MakeMessage(MessageType::kPong);
  message.header.flags = static_cast<uint16_t>((message.header.flags & ~kReplica) | kPrimary);
  message.header.primary = {};
  message.header.config_epoch = me().config_epoch;
  message.header.slots.reset();
  message.body = GossipBody{};
  SendEvenIfSilent(successor.outbound, message);
}

// ---- after a restart (copies/restart.h) ----

// Two processes cannot listen at one address, or lock the same files.
bool Core::Impl::MayBeClone() const { return (has_new_bus_port || !former_ips.empty()) && !previous_process_ended; }

bool Core::Impl::MovesSlots() const {
  return HasOpenSlots() || released_before_restart || in_sync.transfers().held().any() || in_sync.ShardImports();
}

// Only this node knows which keys of moving slots are elsewhere.
void Core::Impl::HandOverWhileLoading() {
  if (ServesSlots(me()) && !MovesSlots()) Apply(restart_hand_over.Advance(MayBeClone()));
}

bool Core::Impl::HasAskedReplicaAfterRestart() const {
  if (loading) return restart_hand_over.PendingReplica(now) != nullptr;
  const bool has_less = next_restart_request_ms != 0 && now <= next_restart_request_ms + kManualFailoverTimeoutMs;
  return restart && (has_less || restart_hand_over.PendingReplica(restarted_ms) != nullptr);
}

// Such a primary need not wait for news of a successor. An election that has ended would have raised the epoch of a
// majority. One that is still to come needs a replica, and either its own decision or the suspicions of a majority.
bool Core::Impl::IsUndisputedAfterRestart() const {
  if (epoch_at_restart != current_epoch || !ServesSlots(me()) || MayBeClone() || MovesSlots()) return false;
  if ((loading && !LoadsFiles()) || !lease.MajorityAnswers() || MayHaveUnlistedReplica(*this)) return false;
  // A voter that cannot replicate synchronously must be noticed before the first write.
  const auto is_known = [this](const NodeView* node) { return node == &me() || !Votes(*node) || node->abilities != 0; };
  if (options.in_sync.target != 0 && (!std::ranges::all_of(nodes.all(), is_known) || in_sync.UnableNode() != nullptr))
    return false;
  const auto has_no_doubt = [this](const NodeView& node) { return &node == &me() || node.has_no_doubt; };
  bool has_replica = false;
  for (const NodeView* node : nodes.all()) {
    if (node == &me() || (node->shard_id != me().shard_id && node->primary != me().id)) continue;
    if (!has_no_doubt(*node)) return false;
    has_replica = true;
  }
  return !has_replica || quorum().Count(has_no_doubt).reached();
}

void Core::Impl::OnFilesLoaded(const SlotsWithKeys& event) {
  files_end.reset();
  Apply(copy.OnFilesLoaded(event.offset));
  if (!ServesSlots(me()) && !(IsPrimary(me()) && in_sync.ShardImports())) return;
  restart = LoadedFiles{.offset = event.offset, .has_keys = event.slots.any()};
  Apply(in_sync.OnRestart(*restart));
  restarted_ms = now;
  next_restart_request_ms = 0;
}

bool Core::Impl::CheckRestart(bool about_to_serve) {
  if (LoadsFiles()) return false;  // nothing to compare yet
  if (!ServesSlots(me()) && restart && (!IsPrimary(me()) || !in_sync.ShardImports())) restart.reset();
  if (!restart) return true;
  CopyComparison comparison = CompareWithReplicas(me(), *restart, nodes.by_id());
  Apply(in_sync.CompareWithMembers(*restart, comparison));
  if (comparison.answer_expected || late_slots.AwaitsSuccessor()) return false;
  if (comparison.will_follow && now - restarted_ms <= options.node_timeout_ms) return false;
  if (const NodeView* replica = comparison.longer) {
    if (now < next_restart_request_ms || !lease.MajorityAnswers() || !replica->outbound_connected) return false;
    next_restart_request_ms = now + std::clamp(options.node_timeout_ms, kRestartRetryMsMin, kRestartRetryMsMax);
    Emit(Warning(
        "This node restarted with less data than its replica {} has (offset {} against {}): asking the replica to take "
        "over",
        NodeName(*replica), restart->offset.value_or(0), replica->copy.offset));
    if (in_sync.state().on) {
      Apply(in_sync.BeforeAskingToTakeOver(*replica));
      UpdateInSync();
    }
    Apply({decide::RequestManualFailover{replica}});
    return false;
  }
  if (const NodeView* replica = restart_hand_over.PendingReplica(restarted_ms)) {
    for (const NodeView* node : nodes.all())
      if (node == replica || (node != &me() && Votes(*node) && now - node->answered_ms > kNewsAfterMinorityMs))
        Apply({decide::Ping{node}});
    return false;
  }
  const bool lacks_data = options.in_group() && (restart->blank() || replication.leftover);
  if (const std::string member = lacks_data ? group.MemberWithUnknownCopy() : ""; !member.empty()) {
    Apply(group.WaitForCopyOf(member));
    return false;
  }
  // The answers of replicas that cannot take over still decide whether the histories part.
  // The voters' answers name the replicas that an old nodes.conf lacks.
  const bool awaits_voters = !lease.MajorityAnswers() && now - restarted_ms <= options.node_timeout_ms;
  const bool all_answered = comparison.all_answered && !MayHaveUnlistedReplica(*this) && !awaits_voters;
  // With synchronous replication the terms decide, not the epochs.
  const bool needs_epoch = restart_hand_over.MayHaveWonUnseen(restarted_ms) && !in_sync.state().on;
  if (!about_to_serve && (!all_answered || comparison.histories_part || needs_epoch)) return false;
  if (needs_epoch && BumpConfigEpoch()) BroadcastPong(PongTo::kEverybody);
  if (comparison.histories_part) Emit(SkipOffsets{kOffsetsSkipped});
  restart.reset();
  return true;
}

}  // namespace tessera::cluster
