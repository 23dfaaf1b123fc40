// Applies the decisions of the parts (membership/decisions.h).
#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {

struct Core::Impl::Applier {
  Impl& d;

  void operator()(const Note& note) const { d.Emit(note); }
  void operator()(const PauseWrites& pause) const { d.Emit(pause); }
  void operator()(const ResumeWrites& resume) const { d.Emit(resume); }
  void operator()(const AskToTakeOver& ask) const { d.Emit(ask); }
  void operator()(const AskSeeds& ask) const { d.Emit(ask); }
  void operator()(const RequestMissingEnd& request) const { d.Emit(request); }
  void operator()(const OwnAddress& address) const { d.OnOwnAddress(address); }

  void operator()(decide::Save save) const {
    if (save == decide::Save::kBeforeActing) return d.WantSaveBeforeActing();
    save == decide::Save::kDurably ? d.WantDurableSave() : d.WantSave();
  }
  void operator()(decide::Recheck what) const {
    d.state_check_wanted |= what == decide::Recheck::kState;
    d.doubt_check_wanted |= what == decide::Recheck::kDoubt;
    d.failover_check_wanted |= what == decide::Recheck::kElection;
    d.manual_check_wanted |= what == decide::Recheck::kManualFailover;
    d.map_changed |= what == decide::Recheck::kRouting;
  }

  // ---- messages

  void operator()(const decide::Ping& ping) const {
    if (ping.to->outbound_connected && (ping.even_if_unanswered || ping.to->ping_sent_ms == 0))
      d.SendPing(ping.to->outbound, MessageType::kPing);
  }
  void operator()(const decide::Pong& pong) const {
    if (pong.to->outbound_connected) d.SendPing(pong.to->outbound, MessageType::kPong);
  }
  void operator()(decide::PongToAll) const { d.BroadcastPong(PongTo::kEverybody); }
  void operator()(decide::PongToSiblings) const { d.BroadcastPong(PongTo::kSiblings); }
  void operator()(const decide::Update& update) const { d.SendUpdate(update.to, update.about); }
  void operator()(const decide::RequestManualFailover& request) const {
    Message message = d.MakeMessage(MessageType::kMfStart);
    message.header.force_ack = request.force_ack;
    d.SendMessage(request.to->outbound, message);
  }
  void operator()(const decide::RequestVotes& request) const {
    d.current_epoch = request.epoch;
    // A candidate gives no vote in its epoch. The primary that it replaces may have given their shard's vote already.
    d.voter.set_last_vote_epoch(request.epoch);
    d.WantDurableSave();
    d.state_check_wanted = true;
    if (request.failed != nullptr) d.DeclareFailed(*request.failed);
    d.UpdateInSync();  // the voters get the candidacy before the request
    Message message = d.MakeMessage(MessageType::kFailoverAuthRequest);
    message.header.force_ack = request.manual;
    d.Broadcast(message);
  }
  void operator()(const decide::GiveVote& vote) const {
    d.election.OnVotedFor(*vote.candidate);
    if (vote.candidate->outbound_connected)
      d.SendMessage(vote.candidate->outbound, d.MakeMessage(MessageType::kFailoverAuthAck));
  }
  void operator()(const decide::ProbeMember& probe) const {
    if (d.Probe(nullptr, probe.address, false)) d.links.at(d.next_link - 1).member = probe.name;
  }
  void operator()(const decide::Meet& meet) const {
    d.StartHandshake(meet.address.ip, d.MainPort(meet.address), meet.address.bus_port);
  }

  // ---- the node table

  void operator()(const decide::MarkVolumeLost& mark) const { d.nodes.Edit(mark.node)->volume_lost = true; }
  void operator()(const decide::RemoveNode& remove) const { d.RemoveNode(d.nodes.Edit(remove.node)); }
  void operator()(const decide::AdoptVoters& adopt) const { d.AdoptVoters(adopt.voters); }
  void operator()(const decide::SkipEpochs& skip) const {
    d.current_epoch += skip.count;
    d.WantDurableSave();
  }
  void operator()(const decide::RaiseConfigEpoch& raise) const {
    d.me().config_epoch = d.current_epoch = d.MaxEpoch() + raise.step;
    d.WantDurableSave();
    d.BroadcastPong(PongTo::kEverybody);
  }

  // ---- this node's role

  void operator()(const decide::Follow& follow) const { d.BecomeReplicaOf(d.nodes.Edit(follow.primary)); }
  void operator()(const decide::TakeOver& won) const {
    if (won.checked) d.in_sync.OnElected(won.epoch);
    d.me().config_epoch = std::max(d.me().config_epoch, won.epoch);
    d.TakeOverPrimary();
  }
  void operator()(decide::FoundGroup) const { d.FoundGroup(); }
  void operator()(decide::LeaveShard) const { d.SetShard(&d.me(), RandomNodeId(d.rng)); }
  void operator()(decide::CancelElection) const { d.election.Cancel(); }
  void operator()(const decide::BeginManualFailover& begin) const {
    // If it cannot begin, the node that asked for it gives up after a timeout.
    static_cast<void>(d.StartManualFailover(begin.primary_restarted ? FailoverMode::kForce : FailoverMode::kPlain,
                                            begin.primary_restarted));
  }
  void operator()(decide::EndManualFailover) const { d.Apply(d.hand_over.EndManualFailover()); }
  void operator()(decide::EndLeasePause) const {
    if (d.manual.replica() == nullptr && !d.hand_over.holds_writes()) d.Emit(ResumeWrites{});
  }
  void operator()(decide::UpdateStateNow) const { d.UpdateState(); }

  // ---- slots

  void operator()(const decide::TakeSlots& take) const {
    for (const Slot slot : take.slots) {
      d.importing_from.Close(slot);
      d.recent_imports.NoteReplicasOfOwner(slot);
      d.AssignSlot(slot, &d.me());
    }
  }
  void operator()(decide::GiveUpSlots) const { d.UnassignSlotsOf(&d.me()); }
  void operator()(decide::MarkAllUnclaimed) const { d.unclaimed = d.assigned; }
  void operator()(const decide::PassMarksOn& pass) const { d.PassMarksOn(pass.replaced, pass.successor); }
};

void Core::Impl::Apply(const Decisions& decisions) {
  for (const decide::Decision& decision : decisions.all()) std::visit(Applier{*this}, decision);
}

void Core::Impl::AdoptVoters(const Voters& next) {
  lease.BeforeVotersChange(/*keep=*/!electorate.IsForced(next));
  nodes.SetVoters(next);
  Apply(electorate.OnAdopted());
}

void Core::Impl::UpdateState() {
  state_check_wanted = false;
  if (is_clone) return;  // it may be the only voter
  Apply(lease.TrackRole());
  const bool is_undisputed = IsUndisputedAfterRestart();
  if (is_undisputed) lease.set_minority_ms(0);
  std::optional<Note> change = cluster_state.Check(joining.IsRecent() || is_undisputed);
  if (!change) return;
  if (!state_ok && IsPrimary(me())) {
    if (!CheckRestart(/*about_to_serve=*/true)) return;
    CLUSTER_INVARIANT(now <= lease.until_ms());
  }
  state_ok = !state_ok;
  // The others may have marked it as failed, and a replica may still wait for its election.
  if (state_ok && ServesSlots(me())) BroadcastPong(epoch_at_restart ? PongTo::kEverybody : PongTo::kSiblings);
  epoch_at_restart.reset();
  if (std::exchange(released_before_restart, false)) WantSave();
  map_changed = true;
  Emit(std::move(*change));
}

void Core::Impl::CheckLease() {
  if (!state_ok || !IsPrimary(me()) || now <= lease.until_ms()) return;
  lease.Refresh();
  if (now > lease.until_ms()) UpdateState();
}

void Core::Impl::UpdateInSync() {
  if (!in_sync.in_use()) return;
  if (IsReplica(me())) election.WithdrawUnlessOpen();
  Apply(in_sync.Advance(election.Candidacy()));
  Apply(in_sync.RefreshState());
}

}  // namespace tessera::cluster
