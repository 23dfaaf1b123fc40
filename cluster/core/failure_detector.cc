// The pulse: links are dialled, nodes are pinged, silence becomes suspicion (PFAIL), and the suspicion of a majority
// becomes a fact (FAIL).
//
// A node reports an overdue pong in its gossip, and each receiver then pings the late node too. So all nodes start
// their timeouts soon after a failure, although they ping a healthy node rarely.
//
// Reports of PFAIL come from primaries, by gossip, and stay valid for twice the node timeout. A node whose sockets were
// closed has died, and a majority makes it FAIL at once. One that is only silent may be slow, and gets a short grace.
#include <algorithm>
#include <vector>

#include "cluster/core/core_impl.h"
#include "cluster/voting/departure.h"

namespace tessera::cluster {
namespace {

constexpr Millis kRandomPingPeriodMs = 1000;
constexpr int kRandomPingCandidates = 5;
constexpr Millis kRedialMsPerNode = 25;
constexpr int kFailUndoTimeouts = 2;
constexpr Millis kHandshakeTimeoutMsMin = 1000;
// The grace is this part of the node timeout, but not longer than the second figure.
constexpr int kGrace = 2;
constexpr Millis kGraceMsMax = 500;
// An answer that takes longer than this part of the node timeout is late.
constexpr int kLate = 16;

}  // namespace

void Core::Impl::OnTick() {
  last_tick_ms = next_survey_ms = now;
  majority_at_tick = quorum().majority();
  unresponsive.clear();
  for (const NodeView* node : nodes.all())
    if (IsUnresponsive(*node)) unresponsive.push_back(node);
  TickLinks();
  TickAddresses();
  if (now >= next_random_ping_ms) {
    next_random_ping_ms = now + kRandomPingPeriodMs;
    PingPrimaryOrOldestOfFew();
  }
  for (NodeView* node : nodes.all()) {
    if (node->is(kMyself | kHandshake)) continue;
    // Another node answers at its address, and it has not called from a new one: silent like one nobody can dial. It
    // would count as reachable for ever otherwise, and never be replaced.
    if (node->is(kNoAddress) && !node->ping_sent_ms) node->ping_sent_ms = now;
    CheckNode(node);
    PingOnInboundLink(*node);
    WatchCutOffPrimary(node);
    IntroduceSelf(node);
  }
  if (Votes(me())) SendSuspicions();
  if (options.in_group()) Apply(group.OnTick());
  if (!LoadsFiles()) TickVoters();
  Apply(late_slots.OnTick());
  Apply(lease.Renew(collision.AnswersNeededSinceMs()));
  me().lacks_majority = lease.LacksMajority();
  // Before it suspects the others: see BecomeFailedIfMajorityAgrees.
  if (IsReplica(me()) && now > lease.until_ms()) lease.set_minority_ms(now);

  Apply(manual.OnTick());
  Apply(primary_wait.OnTick(in_sync.state().on));
  CheckDisk();
  if (IsReplica(me())) {
    LeaveSubReplication();
    ReportLatePrimary();
    Apply(copy.RequestPrimaryOffset());
    failover_check_wanted = true;
    if (!LoadsFiles()) Apply(replica_migration.OnTick());
    Apply(role_return.OnTick());
  }
  if (!state_ok) state_check_wanted = true;
}

void Core::Impl::TickVoters() {
  if (options.in_group()) return Apply(electorate.OnTick(group.WantedVoters()));
  Apply(AnnounceStop(*this));
  Apply(electorate.RecoverFromForgottenVoters());
  Apply(electorate.OnTick(joining.active() ? std::nullopt : electorate.WantedInCluster()));
}

void Core::Impl::TickLinks() {
  // A dead process refuses a connection at once. The more there are, the longer the pause before the next attempt. A
  // node that returns connects to this one, and is then dialled at the next tick.
  const auto gone = std::ranges::count_if(nodes.all(), [](const NodeView* node) { return node->gone; });
  const Millis redial_ms = std::min(kRedialMsPerNode * (gone - 1), options.node_timeout_ms / 4);
  std::vector<NodeView*> timed_out;
  for (NodeView* node : nodes.all()) {
    if (node->is(kMyself | kNoAddress)) continue;
    if (InHandshake(*node) && now - node->created_ms > HandshakeTimeout())
      timed_out.push_back(node);
    else if (!node->outbound && (!node->gone || now - node->outbound_created_ms >= redial_ms))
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

// In a large cluster the other nodes ping a primary rarely, so its replicas watch it.
void Core::Impl::PingPrimaryOrOldestOfFew() {
  const NodeView* primary = nodes.PrimaryOf(me());
  if (primary != nullptr && primary->outbound_connected && primary->ping_sent_ms == 0 &&
      now - primary->answered_ms > std::max(options.node_timeout_ms / kLate, kRandomPingPeriodMs * 3 / 2))
    return SendPing(primary->outbound, MessageType::kPing);
  NodeView* oldest = nullptr;
  for (int i = 0; i < kRandomPingCandidates; ++i) {
    NodeView* node = RandomNode();
    if (!node->outbound_connected || node->ping_sent_ms || node->is(kMyself | kHandshake)) continue;
    if (!oldest || node->answered_ms < oldest->answered_ms) oldest = node;
  }
  if (oldest) SendPing(oldest->outbound, MessageType::kPing);
}

// The voters then start their timeouts. If the primary's sockets were closed, they have done so already.
void Core::Impl::ReportLatePrimary() {
  const NodeView* primary = nodes.PrimaryOf(me());
  if (primary == nullptr || !IsLate(*primary) || primary->gone || primary->is(kPfail | kFail)) return;
  if (primary->ping_sent_ms < next_late_report_ms) return;
  next_late_report_ms = now + options.node_timeout_ms / kLeaseRenewalsMax;
  for (const NodeView* node : nodes.all())
    if (Votes(*node) && node != primary && node->abilities != 0 && node->outbound_connected && !IsLate(*node))
      SendPing(node->outbound, MessageType::kPong, {primary});
}

bool Core::Impl::IsLate(const NodeView& node) const {
  return node.ping_sent_ms != 0 && now - node.ping_sent_ms > options.node_timeout_ms / kLate;
}

// Gossip prefers these nodes. Each suspicion is a vote for FAIL, and a late node may become one. A failed primary
// without an address counts too, or a replica that missed the FAIL message would never replace it.
bool Core::Impl::IsUnresponsive(const NodeView& node) const {
  const bool late = IsLate(node) && !node.is(kNoAddress | kFail);
  const bool vanished = Failed(node) && (node.volume_lost || (ServesSlots(node) && node.is(kNoAddress)));
  return (Suspected(node) || late || vanished) && !InHandshake(node);
}

// Gossip repeats a report all the time. A replica reports its primary rarely, so that report counts at once.
void Core::Impl::AskWhoIsLate(NodeView* node, const NodeView& reporter) {
  if (!node->outbound_connected || node->ping_sent_ms) return;
  // last_ping_ms includes pongs, which start no timeout.
  const bool is_due = reporter.primary == node->id
                          ? now - LastAnswerMs(*node) > options.node_timeout_ms / kLate
                          : now - links.at(node->outbound).last_ping_ms > options.node_timeout_ms / kLeaseRenewalsMax;
  if (is_due) SendPing(node->outbound, MessageType::kPing);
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
  if (manual.replica() == node && node->outbound_connected) {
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
  node->suspicion_sent_ms = 0;
  if (Votes(me())) BecomeFailedIfMajorityAgrees(node);
}

// A firewall may drop the connections that this node opens, and let the others through. The voters then consider this
// node healthy, so it must be able to renew its lease. Other pongs arrive on that link too, so the ping has its time.
void Core::Impl::PingOnInboundLink(const NodeView& node) {
  if (!IsLate(node) || !Votes(node) || node.inbound == 0 || node.abilities == 0) return;
  const Millis asked_ms = links.at(node.inbound).own_ping_ms;
  if (node.data_received_ms >= asked_ms && now - asked_ms >= options.node_timeout_ms / kLeaseRenewalsMax)
    SendPing(node.inbound, MessageType::kPing);
}

// ---- a primary without a majority ----

// Such a primary serves no client. But if it reaches half of the voters, no majority suspects it either. Its own report
// then takes the place of theirs. The time counts only while this node has a majority, which rules out a partition of
// the whole cluster.
void Core::Impl::WatchCutOffPrimary(NodeView* node) {
  if (!node->lacks_majority || !ServesSlots(*node) || node->is(kPfail | kFail) || me().lacks_majority) {
    node->cut_off_since_ms = 0;
    return;
  }
  if (node->cut_off_since_ms == 0) node->cut_off_since_ms = now;
  if (node->id != me().primary) return;
  const auto would_vote = [node](const NodeView& voter) { return &voter != node && IsReachable(voter); };
  if (election.MayStand(*node) && quorum().Count(would_vote).reached()) FailCutOffPrimary(node, me());
}

// `replica` reaches a majority without that primary. Without such a replica, FAIL would only stop the other shards.
void Core::Impl::FailCutOffPrimary(NodeView* node, const NodeView& replica) {
  const bool lasts =
      node->cut_off_since_ms != 0 && node->data_received_ms - node->cut_off_since_ms > options.node_timeout_ms;
  const bool may_stand = !replica.is(kNoFailover) && in_sync.MembershipOf(replica) != InSync::Membership::kOutside;
  if (!lasts || !node->lacks_majority || Failed(*node) || !may_stand) return;
  Say(Severity::kWarning, "Marking node {} as failing: it reaches no majority of the {}, but its replica {} does",
      NodeName(*node), rule().noun, NodeName(replica));
  BecomeFailed(node);
  DeclareFailed(*node);
}

// ---- a primary that cannot start ----

// A supervisor restarts a primary that dies in each load, so it keeps answering. A long load is left alone, and so is
// one that was interrupted once: it may be an operator's restore, or have writes that no replica has.
void Core::Impl::WatchLoadingPrimary(NodeView* primary, uint64_t its_process) {
  constexpr int kDeathsMin = 2;
  std::optional<NodeView::Loads>& loads = primary->loads;
  if (primary->copy.state != CopyState::kStarting || !ServesSlots(*primary)) return loads.reset();
  if (its_process == 0) return;
  if (!loads) loads = {.process = its_process, .since_ms = now};
  loads->files_end = std::max(loads->files_end, primary->copy.offset);
  if (std::exchange(loads->process, its_process) == its_process) return;
  const bool keeps_dying = ++loads->deaths >= kDeathsMin && now - loads->since_ms > options.node_timeout_ms;
  const bool has_kept_up = copy.state() == CopyState::kCurrent && primary->settled &&
                           replication.offset >= std::max(primary->settled->offset, loads->files_end);
  const bool may_stand = !options.replica_no_failover && election.MayStand(*primary);
  if (!keeps_dying || !has_kept_up || !may_stand || Failed(*primary)) return;
  Say(Severity::kWarning, "Marking node {} as failing: it keeps restarting before it has loaded its files",
      NodeName(*primary));
  BecomeFailed(primary);
  DeclareFailed(*primary);
}

// ---- a node that returns ----

// Before a message counts as a sign of life. The other voters may have begun to wait a little earlier.
void Core::Impl::NoticeReturn(NodeView* node) {
  const Millis silence_ms = node->ping_sent_ms != 0 ? now - std::max(node->ping_sent_ms, node->data_received_ms) : 0;
  if (node->is(kPfail | kFail) || silence_ms > options.node_timeout_ms * 3 / 4) node->doubted_ms = now;
}

bool Core::Impl::HasNoDoubtOf(const NodeView& node) const {
  if (node.is(kPfail | kFail) || (node.id == me().primary && manual.under_way())) return false;
  return node.doubted_ms == 0 || now - node.doubted_ms > RejoinDelayMs(options);
}

// ---- reports and FAIL ----

// Every voter sends its suspicion to the same few voters: the responsive ones after the suspect in the order of IDs.
// One of them then sees a majority without waiting for gossip. Suspects with the same collector share a message.
void Core::Impl::SendSuspicions() {
  constexpr int kCollectors = 3;
  const auto all = nodes.all();
  std::map<size_t, std::vector<const NodeView*>> suspects;  // by the index of the collector
  for (size_t i = 0; i < all.size(); ++i) {
    NodeView& suspect = *all[i];
    // It is sent again in time, because gossip may be too slow to renew a report.
    const bool is_sent = suspect.suspicion_sent_ms != 0 && now - suspect.suspicion_sent_ms <= options.node_timeout_ms;
    if (!Suspected(suspect) || is_sent) continue;
    suspect.suspicion_sent_ms = now;
    int collectors = 0;
    for (size_t at = (i + 1) % all.size(); at != i && collectors < kCollectors; at = (at + 1) % all.size()) {
      const NodeView& node = *all[at];
      const bool has_long_been_late = node.ping_sent_ms != 0 && now - node.ping_sent_ms > options.node_timeout_ms / 2;
      if (!Votes(node) || node.is(kPfail | kFail) || has_long_been_late) continue;
      ++collectors;  // this node may be one of them
      if (&node != &me() && node.outbound_connected) suspects[at].push_back(&suspect);
    }
  }
  for (const auto& [at, about] : suspects) SendPing(all[at]->outbound, MessageType::kPong, about);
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
  if (now - lease.minority_ms() < RejoinDelayMs(options)) return;
  // With many suspects, counting all voters for each report would take long.
  if (node->failure_reports.size() + 1 < majority_at_tick) return;
  node->failure_reports.Expire(now, options.node_timeout_ms);
  const Tally tally =
      quorum().Count([&](const NodeView& other) { return &other == &me() || node->failure_reports.Has(other.id); });
  if (!tally.reached()) return;
  Say(Severity::kNotice, "Marking node {} as failing: {} {} agree, {} are a majority", NodeName(*node), tally.agreeing,
      rule().noun, tally.needed());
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
  if (node->id == me().primary) failover_check_wanted = true;
  WantSave();
}

void Core::Impl::ClearFailureIfAllowed(NodeView* node) {
  const char* why = nullptr;
  if (IsReplica(*node))
    why = "it is a replica";
  else if (node->slot_count == 0)
    why = "it is a primary without slots";
  else if (node->serves)  // a later election would lose the writes that it takes
    why = "it serves its slots";
  else if (now - node->fail_since_ms > options.node_timeout_ms * kFailUndoTimeouts && !primary_wait.StaysFailed(*node))
    why = "nobody took over its slots";
  if (!why) return;
  node->flags &= ~kFail;
  state_check_wanted = map_changed = true;
  WantSave();
  Say(Severity::kNotice, "Node {} is reachable again, and {}: clearing its FAIL state", NodeName(*node), why);
}

}  // namespace tessera::cluster
