// CLUSTER subcommands about nodes, roles and epochs. Error texts are Redis's.
#include "cluster/core/core_impl.h"

namespace tessera::cluster {

Error Core::Meet(Millis now, std::string_view ip, int port, int bus_port, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  auto valid = [](int p) { return p > 0 && p <= 65535; };
  if (!IsNumericAddress(ip) || !valid(port) || !valid(bus_port))
    return fmt::format("ERR Invalid node address specified: {}:{}", ip, port);
  impl_->StartHandshake(ip, static_cast<uint16_t>(port), static_cast<uint16_t>(bus_port));
  return {};
}

Error Core::Forget(Millis now, std::string_view id, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  return impl_->ForgetCommand(id);
}

Error Core::Impl::ForgetCommand(std::string_view id) {
  NodeView* node = nodes.FindByText(id);
  if (!node) {
    if (NodeId::IsValid(id) && guests.erase(NodeId(id)) != 0) {
      forgotten[NodeId(id)] = now + options.forget_ms;
      WantSave();
      return {};
    }
    // Another node told us already: the operator's wish is fulfilled.
    if (NodeId::IsValid(id) && IsForgotten(NodeId(id))) return {};
    return fmt::format("ERR Unknown node {}", id);
  }
  if (node == &me()) return "ERR I tried hard but I can't forget myself...";
  if (IsReplica(me()) && me().primary == node->id) return "ERR Can't forget my master!";
  const bool is_needed = !quorum().Count([node](const NodeView& other) { return &other != node; }).reached();
  if (node->in_voter_list && is_needed && IsReachable(*node))
    return "TRYAGAIN The remaining nodes would be no majority of the voters. Forget one node at a time";
  Say(Severity::kNotice, "Forgetting node {} for {} s (user request)", NodeName(*node), options.forget_ms / 1000);
  electorate.BeforeForgetting(*node);
  Forget(node, now + options.forget_ms);
  return {};
}

Error Core::Replicate(Millis now, std::string_view id, bool dataset_empty, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  return impl_->Replicate(id, dataset_empty);
}

Error Core::Impl::Replicate(std::string_view id, bool dataset_empty) {
  NodeView* node = FindNamed(id);
  if (!node) return fmt::format("ERR Unknown node {}", id);
  if (node == &me()) return "ERR Can't replicate myself";
  if (IsReplica(*node)) return "ERR I can only replicate a master, not a replica.";
  if (IsPrimary(me()) && (me().slot_count != 0 || !dataset_empty))
    return "ERR To set a master the node must be empty and without assigned slots.";
  if (me().primary == node->id) return {};
  Say(Severity::kNotice, "Becoming a replica of {} (user request)", NodeName(*node));
  BecomeReplicaOf(node);
  BroadcastPong(PongTo::kEverybody);  // nobody votes for a replica that he does not know for one
  return {};
}

Error Core::ReplicateNobody(Millis now, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  if (IsReplica(impl_->me())) impl_->ReplicateNobody();
  return {};
}

void Core::Impl::ReplicateNobody() {
  Say(Severity::kNotice, "Becoming an empty primary (user request)");
  LeavePrimary();
  Apply(hand_over.EndManualFailover());
  election.Cancel();
  state_check_wanted = true;
  WantDurableSave();
  BroadcastPong(PongTo::kEverybody);
}

void Core::Impl::LeavePrimary() {
  BecomeKnownPrimary(&me());
  ReconcileReplication();
  CloseOpenSlots();
  left_primary = true;
  me().shard_id = RandomNodeId(rng);  // the old one belongs to the primary it left
}

Error Core::Failover(Millis now, FailoverMode mode, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  const InSyncState& state = impl_->in_sync.state();
  // On a primary, TAKEOVER replaces the voters, who may have recorded a successor.
  const bool replaces_voters =
      state.on && impl_->rule().takeover_replaces_voters && !impl_->quorum().Count(IsReachable).reached();
  if (mode == FailoverMode::kTakeover ? state.confirms || replaces_voters
                                      : mode == FailoverMode::kForce && state.confirms && !state.electable)
    impl_->Say(Severity::kWarning,
               "This forced failover gives up the promise of synchronous replication: acknowledged writes may be lost");
  else if (mode == FailoverMode::kForce && state.confirms)
    impl_->Say(
        Severity::kWarning,
        "This forced failover gives up the promise of synchronous replication: it does not check the in-sync set with "
        "the voters. Acknowledged writes may be lost if this replica was removed from the set a moment ago");
  return impl_->StartManualFailover(mode);
}

Error Core::Reset(Millis now, ResetMode mode, bool dataset_empty, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  return impl_->Reset(mode, dataset_empty);
}

Error Core::Impl::Reset(ResetMode mode, bool dataset_empty) {
  if (IsPrimary(me()) && !dataset_empty) return "ERR CLUSTER RESET can't be called with master nodes containing keys";
  if (IsReplica(me())) LeavePrimary();
  Apply(hand_over.EndManualFailover());
  election.Cancel();
  CloseOpenSlots();
  for (int slot = 0; slot < kSlotCount; ++slot) UnassignSlot(static_cast<Slot>(slot));
  mode == ResetMode::kHard ? keyring.Draw(rng, UnixTime(now)) : keyring.DrawAndKeepOld(rng, UnixTime(now));
  for (NodeView* node : std::vector(nodes.all().begin(), nodes.all().end()))
    if (node != &me()) RemoveNode(node);
  me().failure_reports = {};
  me().flags &= ~kMigrateTo;
  forgotten.clear();
  guests.clear();
  first_slots_ms.reset();
  replication.keys = Keys::kNone;
  lease.BeforeVotersChange(/*keep=*/false);
  nodes.SetVoters({});
  electorate.Reset();
  is_clone = false;
  Emit(SaveSecret{});
  if (mode == ResetMode::kHard) {
    current_epoch = me().config_epoch = 0;
    voter.set_last_vote_epoch(0);
    RenameNode(&me(), RandomNodeId(rng));
    joining.set_known_before(false);
    Say(Severity::kNotice, "Node reset hard: all epochs are 0, and this node is now {}", me().id.view());
  } else {
    Say(Severity::kNotice, "Node reset: it owns no slots and knows no other node");
  }
  state_check_wanted = true;
  WantDurableSave();
  return {};
}

Error Core::SetConfigEpoch(Millis now, Epoch epoch, Effects& effects) {
  Impl& d = *impl_;
  Impl::Turn turn(d, now, effects);
  if (d.nodes.size() > 1)
    return "ERR The user can assign a config epoch only when the node does not know any other node.";
  if (d.me().config_epoch != 0) return "ERR Node config epoch is already non-zero";
  d.me().config_epoch = epoch;
  d.current_epoch = std::max(d.current_epoch, epoch);
  d.state_check_wanted = true;
  d.WantSave();
  d.Say(Severity::kNotice, "configEpoch set to {} via CLUSTER SET-CONFIG-EPOCH", epoch);
  return {};
}

Error Core::BumpEpoch(Millis now, std::string& reply, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  const bool bumped = impl_->BumpConfigEpoch();
  reply = fmt::format("{} {}", bumped ? "BUMPED" : "STILL", impl_->me().config_epoch);
  return {};
}

void Core::SetSettingsReport(const SettingsReport& report) { impl_->me().settings = report; }

void Core::Announce(Millis now, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  impl_->BroadcastPong(Impl::PongTo::kEverybody);
}

}  // namespace tessera::cluster
