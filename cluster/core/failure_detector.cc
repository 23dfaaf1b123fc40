// The pulse: links are dialled, nodes are pinged, silence becomes suspicion (PFAIL), and the suspicion of a majority
// becomes a fact (FAIL). From that follows whether this cluster may serve (cluster_state).
//
// Who waits for a node's answer longer than usual says so in its gossip, and whoever hears it asks that node as well.
// So all begin to wait soon after it fell silent, although each asks it rarely while it is well.
//
// Reports of PFAIL come from primaries, by gossip, and stay valid for twice the node timeout. A node whose sockets were
// closed has died, and a majority makes it FAIL at once. One that is only silent may be slow, and gets a short grace.
//
// A primary serves only while it holds a lease: a majority of the primaries answered pings that left less than a node
// timeout ago. Each of them heard from us then, so none can suspect us before the lease ends, and no majority for our
// FAIL and for a successor can meet before: an acknowledged write never falls into a time with two primaries. (Redis
// goes by its own suspicions, which may come half a timeout later, and serves on after a pause until it hears of its
// successor.) Replicas keep theirs as well, so that whoever is elected serves at once.
//
// The clock may have stood still with the process, as that of a virtual machine does while it is paused. The lease
// seems to hold then, and answers from before renew it. But before a majority condemns a node it has hung up on it
// (CheckNode), and that waits in the sockets. So a primary that a majority hung up on is in doubt: its writes wait
// until a majority has answered what was asked since, and then for as long as it takes to hear of a successor.
#include <algorithm>
#include <vector>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr Millis kRandomPingPeriodMs = 1000;
constexpr int kRandomPingCandidates = 5;
constexpr int kFailUndoTimeouts = 2;
constexpr Millis kHandshakeTimeoutMsMin = 1000;
constexpr Millis kWritableDelayMs = 2000;
constexpr Millis kRejoinDelayMsMin = 500;
constexpr Millis kRejoinDelayMsMax = 5000;
// Who comes back from a minority hears first whether it was replaced.
constexpr Millis kHearAfterMinorityMs = 500;
// See KeepLease.
constexpr int kLeaseRenewalsMin = 2, kLeaseRenewalsMax = 4;
constexpr int kAskedAtFullPace = 8;
// The grace is this part of the node timeout, but not longer than the second figure.
constexpr int kGrace = 2;
constexpr Millis kGraceMsMax = 500;
// An answer that takes longer than this part of the node timeout is late.
constexpr int kLate = 16;

}  // namespace

void Core::Impl::OnTick() {
  last_tick_ms = now;
  TickLinks();
  TickAddresses();
  if (now >= next_random_ping_ms) {
    next_random_ping_ms = now + kRandomPingPeriodMs;
    PingOldestOfFew();
  }
  for (NodeView* node : AllNodes()) {
    if (node->is(kMyself | kHandshake)) continue;
    // Another node answers at its address, and it has not called from a new one: silent like one nobody can dial. It
    // would count as reachable for ever otherwise, and never be replaced.
    if (node->is(kNoAddress) && !node->ping_sent_ms) node->ping_sent_ms = now;
    CheckNode(node);
    IntroduceSelf(node);
  }
  if (options.in_group()) group.OnTick();
  electorate.OnTick();
  late_slots.OnTick();
  KeepLease();
  // Before it suspects the others: see BecomeFailedIfMajorityAgrees.
  if (IsReplica(*me) && now > lease_until_ms) minority_since_ms = now;

  CheckManualFailoverTimeout();
  CheckDisk();
  if (IsReplica(*me)) {
    LeaveSubReplication();
    RequestPrimaryOffset();
    failover_check_wanted = true;
    MigrateToOrphanIfBest();
  }
  if (!state_ok) state_check_wanted = true;
}

void Core::Impl::TickLinks() {
  std::vector<NodeView*> timed_out;
  for (NodeView* node : AllNodes()) {
    if (node->is(kMyself | kNoAddress)) continue;
    if (InHandshake(*node) && now - node->created_ms > HandshakeTimeout())
      timed_out.push_back(node);
    else if (!node->outbound)
      OpenLinkTo(node);
  }
  for (NodeView* node : timed_out) {
    Say(Severity::kVerbose, "Handshake with {}:{} timed out", node->endpoint.ip, node->endpoint.bus_port);
    RemoveNode(node);
  }
}

Millis Core::Impl::HandshakeTimeout() const { return std::max(options.node_timeout_ms, kHandshakeTimeoutMsMin); }

// Knowing a node does not mean to be known by it: its handshake with us may have timed out, or the one node that knew
// us left before it told the others. It would answer our pings for ever and never count us as a member. Valkey 8.1 does
// this too; here only towards nodes that never called, so that whom an operator removed does not come back by itself.
void Core::Impl::IntroduceSelf(NodeView* node) {
  if (node->called || !node->outbound_connected) return;
  if (now - std::max(node->created_ms, node->introduced_ms) <= HandshakeTimeout()) return;
  node->introduced_ms = now;
  Say(Severity::kNotice, "Node {} has not connected to this node since they met: asking it to meet again",
      NodeName(*node));
  SendPing(node->outbound, MessageType::kMeet);
}

void Core::Impl::PingOldestOfFew() {
  NodeView* oldest = nullptr;
  for (int i = 0; i < kRandomPingCandidates; ++i) {
    NodeView* node = RandomNode();
    if (!node->outbound_connected || node->ping_sent_ms || node->is(kMyself | kHandshake)) continue;
    if (!oldest || node->answered_ms < oldest->answered_ms) oldest = node;
  }
  if (oldest) SendPing(oldest->outbound, MessageType::kPing);
}

bool Core::Impl::IsLate(const NodeView& node) const {
  return node.ping_sent_ms != 0 && now - node.ping_sent_ms > options.node_timeout_ms / kLate;
}

void Core::Impl::AskWhoIsLate(NodeView* node) {
  if (!node->outbound_connected || node->ping_sent_ms) return;
  if (now - links.at(node->outbound).last_ping_ms > options.node_timeout_ms / kLeaseRenewalsMax)
    SendPing(node->outbound, MessageType::kPing);
}

void Core::Impl::CheckNode(NodeView* node) {
  const Millis timeout = options.node_timeout_ms;
  const Millis ping_delay = now - node->ping_sent_ms;
  const Millis data_delay = now - node->data_received_ms;
  // A link may be broken while the node is well. Dial anew at half the timeout, so that the other half can tell.
  // A ping that was swallowed is not asked again on the same link: who only talks to us would stay suspected for ever.
  if (node->outbound && now - node->outbound_created_ms > timeout && node->ping_sent_ms && ping_delay > timeout / 2 &&
      (data_delay > timeout / 2 || ping_delay > timeout))
    CloseLinkById(node->outbound);

  const Millis ping_interval =
      options.ping_interval_ms != 0 ? std::min(options.ping_interval_ms, timeout / 2) : timeout / 2;
  if (node->outbound && !node->ping_sent_ms && now - node->pong_received_ms > ping_interval) {
    if (node->outbound_connected)
      SendPing(node->outbound, MessageType::kPing);
    else
      node->ping_sent_ms = now;  // dialling takes long; from here on it counts as silence
    return;
  }
  if (manual.end_ms && manual.replica == node && node->outbound_connected) {
    SendPing(node->outbound, MessageType::kPing);  // carries the paused offset
    return;
  }
  if (!node->ping_sent_ms) return;
  // Any traffic is a sign of life: pongs may queue behind other data.
  if (std::min(ping_delay, data_delay) <= timeout || Failed(*node)) return;
  if (Suspected(*node)) return BecomeFailedIfMajorityAgrees(node);  // its grace may be over
  node->flags |= kPfail;
  state_check_wanted = true;
  Say(Severity::kVerbose, "Node {} has not answered for {} ms: possibly failing; waiting for other primaries' reports",
      NodeName(*node), std::min(ping_delay, data_delay));
  if (!Votes(*me)) return;
  BecomeFailedIfMajorityAgrees(node);
  if (!Failed(*node)) TellSuspicion(*node);
}

// ---- reports and FAIL ----

// All who suspect a node tell the same few at once, so that one of them hears of a majority without waiting for gossip:
// the primaries that come next in the order of ids.
void Core::Impl::TellSuspicion(const NodeView& suspect) {
  constexpr int kCollectors = 3;
  const auto begin = nodes.upper_bound(suspect.id);
  auto next = begin;
  for (int told = 0; told < kCollectors;) {
    if (next == nodes.end()) next = nodes.begin();
    if (next == nodes.end() || next->second.id == suspect.id) return;
    const NodeView& node = next->second;
    ++next;
    if (!Votes(node) || node.is(kPfail | kFail)) continue;
    ++told;  // this node may be one of them
    if (&node != me && node.outbound_connected) SendPing(node.outbound, MessageType::kPong);
  }
}

bool Core::Impl::HasGrace(const NodeView& node) const {
  const Millis timeout = options.node_timeout_ms;
  const Millis silence = now - std::max(node.ping_sent_ms, node.data_received_ms);
  return !node.gone && silence <= timeout + std::min(timeout / kGrace, kGraceMsMax);
}

void Core::Impl::BecomeFailedIfMajorityAgrees(NodeView* node) {
  if (!Suspected(*node) || Failed(*node) || HasGrace(*node)) return;
  // Back from a minority: our suspicions and the reports of others are about the partition. When it heals they may add
  // up to a majority before the suspected get a word in, and the failover would lose what a healthy primary had
  // acknowledged.
  if (now - minority_since_ms < RejoinDelay()) return;
  node->failure_reports.Expire(now, options.node_timeout_ms);
  const Tally tally =
      quorum().Count([&](const NodeView& voter) { return &voter == me || node->failure_reports.Has(voter.id); });
  if (!tally.reached()) return;
  Say(Severity::kNotice, "Marking node {} as failing: {} {} agree, {} are a majority", NodeName(*node), tally.agreeing,
      electorate.noun(), tally.needed());
  BecomeFailed(node);
  DeclareFailed(*node);
}

void Core::Impl::DeclareFailed(const NodeView& node) {
  Message m = MakeMessage(MessageType::kFail);
  m.body = FailBody{node.id};
  Broadcast(m);
}

void Core::Impl::BecomeFailed(NodeView* node) {
  node->flags = static_cast<uint16_t>((node->flags & ~kPfail) | kFail);
  node->fail_since_ms = now;
  state_check_wanted = map_changed = true;
  if (node->id == me->primary) failover_check_wanted = true;
  WantSave();
}

void Core::Impl::ClearFailureIfAllowed(NodeView* node) {
  const char* why = nullptr;
  if (IsReplica(*node))
    why = "it is a replica";
  else if (node->slot_count == 0)
    why = "it is a primary without slots";
  else if (now - node->fail_since_ms > options.node_timeout_ms * kFailUndoTimeouts)
    why = "nobody took over its slots";
  if (!why) return;
  node->flags &= ~kFail;
  state_check_wanted = map_changed = true;
  WantSave();
  Say(Severity::kNotice, "Node {} is reachable again, and {}: clearing its FAIL state", NodeName(*node), why);
}

// ---- cluster_state ----

// The end of the time granted by the majority that answered last.
Millis Core::Impl::Lease() const {
  if (quorum().empty()) return lease.earlier_answers_until_ms();
  const auto answered = [this](const NodeView& voter) {
    return &voter == me ? now : voter.is(kFail | kPfail) ? 0 : voter.answered_ms;
  };
  return std::max(quorum().MajorityValue(answered) + options.node_timeout_ms, lease.earlier_answers_until_ms());
}

bool Core::Impl::MayBeReplaced() const {
  return now > Lease() || doubt_until_ms != 0 || now - minority_since_ms < kHearAfterMinorityMs;
}

// The lease lives by the youngest answers of a majority, so no more primaries are asked than that takes; every ping
// that goes out anyway counts. Those whose answers are oldest are asked first, which goes round all of them.
//
// A few answers are renewed four times in a node timeout, so that a network may fail for three quarters of it before
// writes are refused. With many primaries that would be most of what the bus costs, and it is twice.
void Core::Impl::KeepLease() {
  lease_until_ms = std::min(Lease(), lease.until_ms());
  if (state_ok && now > lease_until_ms) state_check_wanted = true;
  doubt_check_wanted = true;

  const Millis timeout = options.node_timeout_ms;
  std::vector<NodeView*> others;
  for (NodeView* node : AllNodes())
    if (Votes(*node) && node != me) others.push_back(node);
  const int needed = quorum().majority() - (Votes(*me) ? 1 : 0);
  const Millis period = std::clamp(timeout * needed / (kLeaseRenewalsMax * kAskedAtFullPace),
                                   timeout / kLeaseRenewalsMax, timeout / kLeaseRenewalsMin);
  // Of two epochs that collide one waits for answers to what was asked since.
  const bool collides = collision.epoch == me->config_epoch && now - collision.seen_ms < timeout;
  const Millis since = std::max(now - period, collides ? collision.seen_ms + 1 : 0);
  const Millis answered = lease_until_ms - timeout;
  const bool unsettled = doubt_until_ms != 0 || lease.pending() || lease.earlier_answers_until_ms() != 0;
  if (answered >= since && !unsettled) return;

  std::vector<NodeView*> may_ask;
  int missing = needed;
  for (NodeView* node : others) {
    if (std::max(lease.RenewedMs(*node), node->ping_sent_ms) >= since && node->hung_up_ms == 0 &&
        !node->is(kFail | kPfail))
      --missing;  // it has answered, or is about to
    else if (node->outbound_connected && !node->ping_sent_ms)
      may_ask.push_back(node);
  }
  // Some do not answer: then whoever can is asked, while there is time.
  const bool urgent = unsettled || electorate.voters().next || now - answered > period + timeout / 8;
  const size_t count = urgent ? may_ask.size() : std::min(static_cast<size_t>(std::max(missing, 0)), may_ask.size());
  if (count < may_ask.size())
    std::nth_element(
        may_ask.begin(), may_ask.begin() + static_cast<ptrdiff_t>(count), may_ask.end(),
        [this](const NodeView* a, const NodeView* b) { return lease.RenewedMs(*a) < lease.RenewedMs(*b); });
  for (size_t i = 0; i < count; ++i) SendPing(may_ask[i]->outbound, MessageType::kPing);
}

void Core::Impl::CheckLease() {
  if (!state_ok || !IsPrimary(*me) || now <= lease_until_ms) return;
  lease_until_ms = std::min(Lease(), lease.until_ms());
  if (now > lease_until_ms) UpdateState();
}

bool Core::in_doubt() const {
  const Impl& d = *impl_;
  const bool leased = d.now <= d.lease_until_ms && d.now - d.minority_since_ms >= kHearAfterMinorityMs;
  return ServesSlots(*d.me) && (!leased || d.doubt_until_ms != 0 || d.lease.pending());
}

void Core::Impl::CheckDoubt() {
  const bool was = doubt_until_ms != 0;
  const Tally hung_up = quorum().Count([](const NodeView& voter) { return voter.hung_up_ms != 0; });
  if (!state_ok || !IsPrimary(*me)) {
    doubt_until_ms = 0;
  } else if (hung_up.reached()) {
    doubt_until_ms = now + kHearAfterMinorityMs;
    Emit(PauseWrites{doubt_until_ms});
    if (!was)
      Say(Severity::kNotice, "{} {} closed their links to this node: writes wait until they have answered",
          hung_up.agreeing, electorate.noun());
  } else if (now >= doubt_until_ms) {
    doubt_until_ms = 0;
  }
}

Millis Core::Impl::RejoinDelay() const {
  return std::clamp(options.node_timeout_ms, kRejoinDelayMsMin, kRejoinDelayMsMax);
}

void Core::Impl::UpdateState() {
  state_check_wanted = false;
  lease.TrackRole();
  if (!first_state_check_ms) first_state_check_ms = now;
  // Listed voters grant no lease to a primary that was replaced, so it need not wait long for news of a successor.
  const bool exclusive = !electorate.voters().counts_primaries();
  // A primary fresh from a restart may have been replaced: let the others say so before it accepts writes.
  if (IsPrimary(*me) && !state_ok && !exclusive && !JoinedRecently() && now - first_state_check_ms < kWritableDelayMs)
    return;

  bool covered = assigned.all();
  size = 0;
  for (const auto& [id, node] : nodes) {
    if (node.slot_count > 0 && Failed(node)) covered = false;
    if (ServesSlots(node)) ++size;
  }
  const Tally reachable = quorum().Count([this](const NodeView& voter) {
    const bool answers = !IsPrimary(*me) || &voter == me || now - voter.answered_ms <= options.node_timeout_ms;
    return answers && !voter.is(kFail | kPfail);
  });
  lease_until_ms = std::min(Lease(), lease.until_ms());
  const bool majority = reachable.reached() || now <= lease.earlier_answers_until_ms();
  const bool granted = now <= lease.until_ms();
  if (!majority) minority_since_ms = JoinedRecently() ? 0 : now;  // which was not cut off from anybody
  const bool new_ok = majority && granted && (covered || !options.require_full_coverage);
  if (new_ok == state_ok) return;
  // Back from a minority: a configuration update may be on its way.
  if (new_ok && IsPrimary(*me) && now - minority_since_ms < (exclusive ? kHearAfterMinorityMs : RejoinDelay())) return;
  if (new_ok && IsPrimary(*me) && !CheckRestart(/*about_to_serve=*/true)) return;
  CLUSTER_INVARIANT(!new_ok || !IsPrimary(*me) || now <= lease_until_ms);
  state_ok = new_ok;
  map_changed = true;
  if (new_ok)
    Say(Severity::kNotice, "Cluster state changed: ok");
  else if (!majority)
    Say(Severity::kWarning, "Cluster state changed: fail ({} of {} {} reachable, no majority)", reachable.agreeing,
        reachable.voters, electorate.noun());
  else if (!granted)
    Say(Severity::kWarning, "Cluster state changed: fail (no majority of the voters grants this node the lease)");
  else
    Say(
        Severity::kWarning, "Cluster state changed: fail ({} slots unassigned or owned by a failed node)",
        kSlotCount - static_cast<int>(assigned.count()) + [&] {
          int failed = 0;
          for (const auto& [id, node] : nodes)
            if (Failed(node)) failed += node.slot_count;
          return failed;
        }());
}

}  // namespace tessera::cluster
