// CLUSTER FAILOVER: a replica replaces a healthy primary without losing a write.
//
// 1. The replica sends MFSTART. 2. The primary pauses its clients' writes and, once the shell confirmed the pause,
// pings the replica with the final offset and the paused flag. 3. The replica waits until it has processed that
// offset, then holds an election with FORCEACK. 4. The old primary learns the new config epoch, becomes a replica and
// resumes its clients, who are redirected. Either side gives up after five seconds.
#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr Millis kManualFailoverTimeoutMs = 5000;
constexpr int kPauseTimeouts = 2;

}  // namespace

Core::Error Core::Impl::StartManualFailover(FailoverMode mode) {
  // Without a majority of listed voters, no node gets a lease, not even after a takeover.
  if (mode == FailoverMode::kTakeover && electorate.voters().listed() && !quorum().Count(IsReachable).reached()) {
    electorate.ForceReachable();
    if (IsPrimary(*me)) return "";
  }
  if (IsPrimary(*me)) return "ERR You should send CLUSTER FAILOVER to a replica";
  NodeView* primary = PrimaryOf(*me);
  if (!primary) return "ERR I'm a replica but my master is unknown to me";
  if (mode == FailoverMode::kPlain && (Failed(*primary) || !primary->outbound_connected))
    return "ERR Master is down or failed, please use CLUSTER FAILOVER FORCE";
  if (mode == FailoverMode::kPlain && replication.disk_fails)
    return "ERR This replica cannot write to its disk and would refuse writes, please use CLUSTER FAILOVER FORCE";
  if (mode == FailoverMode::kPlain && in_sync.MembershipOf(*me) == InSync::Membership::kOutside)
    return "ERR This replica is not in the in-sync set, please use CLUSTER FAILOVER FORCE";
  ResetManualFailover();
  manual.end_ms = now + kManualFailoverTimeoutMs;
  switch (mode) {
    case FailoverMode::kTakeover:
      Say(Severity::kWarning, "Taking over {} without an election (user request)", NodeName(*primary));
      BumpConfigEpoch();
      TakeOverPrimary();
      predecessor = primary->id;
      predecessor_overruled = true;
      break;
    case FailoverMode::kForce:
      Say(Severity::kWarning, "Forced failover of {}: not waiting for its data", NodeName(*primary));
      manual.can_start = true;
      election = Election{};
      failover_check_wanted = true;
      break;
    case FailoverMode::kPlain:
      Say(Severity::kNotice, "Manual failover requested: asking {} to pause its writes", NodeName(*primary));
      SendMessage(primary->outbound, MakeMessage(MessageType::kMfStart));
      break;
  }
  return "";
}

void Core::Impl::OnManualFailoverStart(const Received& r) {
  if (IsReplica(*me) && r.sender->id == me->primary) return OnAskedToTakeOver(r);
  if (!IsPrimary(*me) || r.sender->primary != me->id) return;
  if (!gifts.empty()) {
    Say(Severity::kNotice, "Replica {} wants to take over: refused during a slot migration", NodeName(*r.sender));
    return;
  }
  // Asked again by the same replica: the pause goes on, so that no write slips in between.
  if (manual.replica != r.sender) {
    ResetManualFailover();
    manual.replica = r.sender;
  }
  manual.writes_paused = false;  // until the pause is confirmed, and the replica told the offset, anew
  manual.end_ms = now + kManualFailoverTimeoutMs;
  Emit(PauseWrites{now + kManualFailoverTimeoutMs * kPauseTimeouts});
  Say(Severity::kNotice, "Manual failover requested by replica {}: writes are paused until it took over, at most {} ms",
      NodeName(*r.sender), kManualFailoverTimeoutMs);
}

void Core::Impl::OnReplicationStatus(const ReplicationStatus& status) {
  replication = status;
  me->offset = status.offset;
  TrackCopy();
  if (manual.primary_restarted && !HasCopyFromBeforeRestart()) ResetManualFailover();
  if (!manual.end_ms) return;
  if (IsReplica(*me)) {
    manual_check_wanted = true;
  } else if (manual.replica && !manual.writes_paused) {
    manual.writes_paused = true;
    if (manual.replica->outbound_connected) SendPing(manual.replica->outbound, MessageType::kPing);
  }
}

void Core::Impl::LearnPausedOffset(const Received& r) {
  if (!manual.end_ms || !IsReplica(*me) || me->primary != r.sender->id || !r.header.paused || manual.primary_offset)
    return;
  manual.primary_offset = r.header.offset;
  manual_check_wanted = true;
  Say(Severity::kNotice, "The primary paused its writes at offset {}; this node is at {}", r.header.offset,
      replication.offset);
}

void Core::Impl::CheckManualFailover() {
  if (!manual.end_ms || manual.can_start || !IsReplica(*me)) return;
  // Another history may happen to be as long.
  if (!replication.primary_link_up || (!replication.primary.empty() && replication.primary != me->primary)) return;
  if (manual.primary_offset != replication.offset) return;
  manual.can_start = true;
  election = Election{};  // an earlier one has nothing to do with this
  failover_check_wanted = true;
  Say(Severity::kNotice, "All of the primary's stream is processed: the manual failover can start");
}

// A primary that came back from a restart meanwhile has made this replica synchronise anew: what it was to hold is
// gone.
bool Core::Impl::MayReplaceByHand() const {
  return manual.end_ms && manual.can_start && (!manual.primary_offset || *manual.primary_offset == replication.offset);
}

void Core::Impl::CheckManualFailoverTimeout() {
  if (!manual.end_ms || now <= manual.end_ms) return;
  // A slow replica may have won without having said so yet. Its next answer will tell, and the pause still lasts.
  if (electorate.voters().listed() && manual.replica != nullptr && IsReachable(*manual.replica) &&
      manual.replica->answered_ms <= manual.end_ms && now <= manual.end_ms + kManualFailoverTimeoutMs)
    return;
  Say(Severity::kWarning, "Manual failover timed out; {}",
      manual.replica ? "this node accepts writes again" : "the primary stays, try again");
  ResetManualFailover();
}

void Core::Impl::ResetManualFailover() {
  // Who hands over and leaves lets no write slip in between two replicas' attempts: it might be lost with the first's.
  if (manual.replica && leaving.state == HandOverState::kUnderWay && IsPrimary(*me))
    leaving.writes_held = true;
  else if (manual.replica)
    Emit(ResumeWrites{});
  // What was asked for by hand and got no votes must not stand in the way of an election that is needed.
  if (manual.can_start && IsReplica(*me)) election = Election{};
  manual = ManualFailover{};
  doubt_check_wanted = true;  // its pause may have ended with this one
}

}  // namespace tessera::cluster
