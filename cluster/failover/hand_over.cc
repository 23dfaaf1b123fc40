// A primary that is told to leave hands its slots over first, by the manual failover that an operator would ask for.
//
// 1. It asks its most advanced synchronised replica to take over: by an MFSTART of its own where the replica is known
// to understand that, else as a client (AskToTakeOver), which any Redis obeys. 2. The replica answers with its MFSTART,
// and all goes on as in manual_failover.cc: writes pause, the replica reaches the final offset, is elected, and tells
// everybody; the writes that waited are redirected. 3. A replica that refuses, falls silent or is lost is passed over.
// Without a majority of primaries there is no election: the hand-over then fails at once rather than late.
// Who has handed over falls silent: it tells nobody but its successor that it became a replica, and once it is gone the
// others show it as what it was, a primary that failed, as they do in Valkey and after any other failover.
#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr Millis kAnswerTimeoutMs = 1000;    // from the request to the replica's MFSTART
constexpr Millis kElectionTimeoutMs = 3000;  // from there to its election

}  // namespace

Core::Error Core::HandOver(Millis now, Millis limit_ms, std::vector<ReplicaProgress> online, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  return impl_->StartHandOver(limit_ms, std::move(online));
}

Core::Error Core::StartGroupFailover(Millis now, const NodeId& to, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  return impl_->group.StartFailover(to);
}

void Core::CancelHandOver(Millis now, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  impl_->EndHandOver(HandOverState::kNone);
}

Core::Error Core::Impl::StartHandOver(Millis limit_ms, std::vector<ReplicaProgress> online) {
  if (!IsPrimary(*me) || me->slot_count == 0) return "ERR this node serves no slots";
  // Only this node knows which of their keys are elsewhere.
  if (HasOpenSlots() || !gifts.empty()) return "ERR slots are being moved from or to this node";
  std::erase_if(online, [&](const ReplicaProgress& replica) {
    const NodeView* node = Lookup(replica.id);
    return !node || node->primary != me->id || !node->outbound_connected || node->is(kPfail | kFail | kNoFailover) ||
           node->copy.disk_fails || in_sync.MembershipOf(*node) == InSync::Membership::kOutside;
  });
  if (online.empty()) return "ERR no replica is synchronised and healthy";
  std::sort(online.begin(), online.end(),
            [](const ReplicaProgress& a, const ReplicaProgress& b) { return a.offset < b.offset; });
  leaving = HandOver{.state = HandOverState::kUnderWay, .begin_ms = now, .end_ms = now + limit_ms};
  for (const ReplicaProgress& replica : online) leaving.untried.push_back(replica.id);
  AskNextToTakeOver();
  return "";
}

void Core::Impl::AskNextToTakeOver() {
  leaving.began = false;
  while (!leaving.untried.empty()) {
    leaving.asked = leaving.untried.back();
    leaving.asked_ms = now;
    leaving.untried.pop_back();
    const NodeView* replica = Lookup(leaving.asked);
    if (!replica || replica->primary != me->id || !replica->outbound_connected) continue;
    Say(Severity::kNotice, "Asking replica {} to take over this node's {} slots", NodeName(*replica), me->slot_count);
    if (replica->abilities & kTakesOverWhenAsked)
      SendMessage(replica->outbound, MakeMessage(MessageType::kMfStart));
    else
      Emit(AskToTakeOver{replica->id, replica->endpoint});
    return;
  }
  EndHandOver(HandOverState::kFailed);
}

void Core::Impl::CheckHandOver() {
  if (!IsPrimary(*me) || me->slot_count == 0) {
    Say(Severity::kNotice, "The slots are handed over, after {} ms", now - leaving.begin_ms);
    return EndHandOver(HandOverState::kDone);
  }
  const auto reachable = [this](const NodeView& voter) {
    return &voter == me || (voter.outbound_connected && !Failed(voter));
  };
  const bool majority = quorum().Count(reachable).reached();
  if (!majority || now >= leaving.end_ms) {
    Say(Severity::kWarning, "The slots are not handed over: {}",
        majority ? "no replica took over in time" : "no majority of primaries is there to elect a replica");
    return EndHandOver(HandOverState::kFailed);
  }
  const NodeView* replica = Lookup(leaving.asked);
  const char* why = nullptr;
  if (!replica || replica->primary != me->id || !replica->outbound_connected) {
    why = "is gone";
  } else if (manual.replica == replica) {
    leaving.began = true;
    if (now - leaving.asked_ms > kElectionTimeoutMs) why = "does not get elected";
  } else if (leaving.began) {
    why = "gave up";
  } else if (now - leaving.asked_ms > kAnswerTimeoutMs) {
    why = "does not respond";
  }
  if (!why) return;
  // With this node's vote a slow replica may have won already. A second winner would lose what the first acknowledges.
  if (electorate.voters().listed() && me->voted_for == leaving.asked && me->voted_at_ms >= leaving.asked_ms) return;
  Say(Severity::kWarning, "Replica {} {}: it does not take over", leaving.asked.view(), why);
  if (manual.replica == replica) ResetManualFailover();
  AskNextToTakeOver();
}

void Core::Impl::EndHandOver(HandOverState state) {
  const bool was_under_way = leaving.state == HandOverState::kUnderWay;
  leaving.state = state;
  if (was_under_way && manual.replica && IsPrimary(*me)) {
    ResetManualFailover();
  } else if (leaving.writes_held) {
    Emit(ResumeWrites{});
  }
  leaving.writes_held = false;
}

// Silent as it is: until the successor knows that this node knows, it gives no votes, and the next primary that leaves
// might find no majority. It speaks as the primary it was: as that it shall be seen to fail, by the successor too.
void Core::Impl::TellSuccessor(const NodeView& successor) {
  if (!HandedOver() || !successor.outbound_connected) return;
  Message m = MakeMessage(MessageType::kPong);
  m.header.flags = static_cast<uint16_t>((m.header.flags & ~kReplica) | kPrimary);
  m.header.primary = {};
  m.header.config_epoch = me->config_epoch;
  m.header.slots.reset();
  m.body = GossipBody{};
  leaving.speaks = true;
  SendMessage(successor.outbound, m);
  leaving.speaks = false;
}

void Core::Impl::OnTakeOverRefused(const TakeOverRefused& event) {
  if (leaving.state != HandOverState::kUnderWay || leaving.asked != event.id) return;
  Say(Severity::kWarning, "Replica {} does not take over: {}", event.id.view(), event.reason);
  AskNextToTakeOver();
}

void Core::Impl::OnAskedToTakeOver(const Received& r) {
  const bool restarted = r.header.copy.state == CopyState::kRestored;  // see restart.h
  const char* refusal = nullptr;
  if (options.replica_no_failover) {
    refusal = "cluster-replica-no-failover is set";
  } else if (restarted) {
    if (!HasCopyFromBeforeRestart() || replication.data_offset <= r.header.copy.offset) refusal = "it has no more data";
  } else if (!replication.primary_link_up) {
    refusal = "it is not synchronised";
  } else if (replication.disk_fails) {
    refusal = "its disk fails";
  }
  if (refusal != nullptr) {
    Say(Severity::kNotice, "Primary {} asks this node to take over; it cannot: {}", NodeName(*r.sender), refusal);
    return;
  }
  if (restarted) {
    Say(Severity::kWarning, "Primary {} restarted with less data than this node has", NodeName(*r.sender));
    manual.primary_restarted = StartManualFailover(FailoverMode::kForce).empty();
    return;
  }
  Say(Severity::kNotice, "Primary {} {} and asks this node to take over", NodeName(*r.sender),
      r.header.copy.disk_fails ? "has a failing disk" : "is about to leave");
  StartManualFailover(FailoverMode::kPlain);
}

}  // namespace tessera::cluster
