// The nodes this one knows, their roles, who owns which slot, and the links to them.
#include <arpa/inet.h>

#include <algorithm>

#include "cluster/core/core_impl.h"
#include "cluster/voting/spread.h"

namespace tessera::cluster {

bool IsNumericAddress(std::string_view text) {
  unsigned char buffer[sizeof(in6_addr)];
  std::string z(text);
  return inet_pton(AF_INET, z.c_str(), buffer) == 1 || inet_pton(AF_INET6, z.c_str(), buffer) == 1;
}

// ---- nodes ----

NodeView* Core::Impl::RandomNode() {
  const auto all = nodes.all();
  return all[rng() % all.size()];
}

NodeView* Core::Impl::AddNode(const NodeId& id, uint16_t flags) {
  NodeView& node = nodes.Add(id);
  guests.erase(id);
  node.shard_id = RandomNodeId(rng);
  node.flags = flags;
  node.created_ms = now;
  if (flags & kFail) node.fail_since_ms = now;
  map_changed = true;
  return &node;
}

void Core::Impl::RemoveNode(NodeView* node) {
  CLUSTER_INVARIANT(node != &me());
  met.erase(node->id);
  std::erase(unresponsive, node);
  migrating_to.CloseThoseOf(node);
  importing_from.CloseThoseOf(node);
  UnassignSlotsOf(node);
  if (manual.replica() == node) Apply(hand_over.EndManualFailover());
  SetPrimary(node, nullptr);
  if (node->outbound) CloseLinkById(node->outbound);
  if (node->inbound) CloseLinkById(node->inbound);
  for (auto& [id, link] : links)
    if (link.node == node) link.node = nullptr;  // a probe: whoever answers is told apart then
  if (keyring.Forget(node->id)) Emit(SaveSecret{});
  lease.OnNodeRemoved(node->id);
  voter.OnNodeRemoved(node->id);
  recent_imports.OnNodeRemoved(node->id);
  nodes.Remove(*node);
  map_changed = true;
}

void Core::Impl::RenameNode(NodeView* node, const NodeId& id) {
  nodes.Rename(*node, id);
  guests.erase(id);
  map_changed = true;
}

void Core::Impl::Forget(NodeView* node, Millis until) {
  std::erase_if(forgotten, [&](const auto& entry) { return entry.second < now; });
  forgotten[node->id] = until;
  RemoveNode(node);
  state_check_wanted = true;
  WantSave();
}

// Gossip rounds the time of a CLUSTER FORGET up to a second. A removal that this node knew of must not look newer than
// the invitation.
Millis Core::Impl::InvitationMs(const NodeId& id) const {
  constexpr Millis kRoundingMs = 1000;
  return now + (IsForgotten(id) ? kRoundingMs : 0);
}

void Core::Impl::NoteInvitation(const NodeId& id) {
  met[id] = InvitationMs(id);
  forgotten.erase(id);
}

// ---- roles ----

void Core::Impl::SetPrimary(NodeView* node, NodeView* primary) {
  if (NodeView* old = nodes.PrimaryOf(*node); old && old != primary) {
    node->primary = NodeId();
    // A primary that lost its last replica this way was left on purpose: it does not ask for another.
    bool has_replicas =
        std::ranges::any_of(nodes.all(), [&](const NodeView* other) { return other->primary == old->id; });
    if (!has_replicas) old->flags &= ~kMigrateTo;
  }
  node->primary = primary ? primary->id : NodeId();
  if (primary) primary->flags |= kMigrateTo;
}

void Core::Impl::BecomeKnownPrimary(NodeView* node) {
  if (IsPrimary(*node)) return;
  node->promoted_ms = now;
  // What failed was a replica. That gives nobody the right to replace the primary it has become meanwhile, whoever
  // tells: it has a node timeout from now to answer.
  if (IsReplica(*node) && node->is(kPfail | kFail)) {
    if (Failed(*node)) ClearFailureIfAllowed(node);
    node->flags &= ~kPfail;
    node->failure_reports = {};
    if (node->ping_sent_ms) node->ping_sent_ms = now;
  }
  if (!node->primary.empty()) {
    SetPrimary(node, nullptr);
    // Promoted from the ranks of replicas, so it deserves one itself.
    if (node != &me()) node->flags |= kMigrateTo;
  }
  node->flags = static_cast<uint16_t>((node->flags & ~kReplica) | kPrimary);
  state_check_wanted = map_changed = true;
  WantSave();
}

void Core::Impl::BecomeKnownReplica(NodeView* node, NodeView* primary) {
  if (!IsReplica(*node)) {
    UnassignSlotsOf(node);
    node->flags = static_cast<uint16_t>((node->flags & ~(kPrimary | kMigrateTo)) | kReplica);
    state_check_wanted = map_changed = true;
    WantSave();
  }
  if (primary && node->primary != primary->id) {
    if (node->shard_id == primary->shard_id) PassMarksOn(node, primary);
    SetPrimary(node, primary);
    SetShard(node, primary->shard_id);
    map_changed = true;
    WantSave();
  }
}

void Core::Impl::BecomeReplicaOf(NodeView* primary) {
  CLUSTER_INVARIANT(primary != &me());
  gave_last_slot = IsPrimary(me()) ? emptied.any() && me().shard_id != primary->shard_id : gave_last_slot;
  if (me().shard_id != primary->shard_id) {
    CloseOpenSlots();
    copy.OnNewShard();
  }
  const bool has_not_served = epoch_at_restart.has_value();
  const bool was_primary = IsPrimary(me());
  const bool offered_files = was_primary && has_not_served && restart_hand_over.HasAsked(*primary);
  role_return.OnNewPrimary(*primary, offered_files);
  if (was_primary) {
    me().flags = static_cast<uint16_t>((me().flags & ~(kPrimary | kMigrateTo)) | kReplica);
    UnassignSlotsOf(&me());
    // With synchronous replication, this copy may have to take over again before it has its successor's marks.
    if (!in_sync.state().on) CloseOpenSlots();
  }
  const bool handed_over = manual.replica() == primary && manual.offset_is_final();
  const OwnCopy::FormerRole former = {was_primary, handed_over, offered_files};
  if (me().primary != primary->id) copy.OnNewPrimary(*primary, former);
  voter.OnDemoted();
  SetPrimary(&me(), primary);
  SetShard(&me(), primary->shard_id);
  // Votes gathered for the old primary's slots must not win the new one's.
  election.Cancel();
  ReconcileReplication();
  Apply(copy.RequestPrimaryOffset());
  Apply(hand_over.EndManualFailover());
  state_check_wanted = map_changed = true;
  WantDurableSave();
}

void Core::Impl::ReconcileReplication() {
  if (IsPrimary(me())) {
    copy.OnPromoted();
    role_return.OnPromoted();
    if (following) {
      following.reset();
      promoted = true;
      Emit(BecomePrimary{});
    }
    return;
  }
  NodeView* primary = nodes.PrimaryOf(me());
  if (!primary || primary->endpoint.ip.empty() || primary->is(kNoAddress | kHandshake) || is_clone) return;
  const Endpoint& e = primary->endpoint;
  if (following && following->id == primary->id && following->endpoint.ip == e.ip &&
      following->endpoint.port == e.port && following->endpoint.tls_port == e.tls_port)
    return;
  following = FollowPrimary{primary->id, e};
  Emit(*following);
}

void Core::Impl::SetShard(NodeView* node, const NodeId& shard) {
  if (node->shard_id != shard) {
    node->shard_id = shard;
    map_changed = true;
    WantSave();
  }
  if (node != &me() && me().primary == node->id && me().shard_id != shard) {
    me().shard_id = shard;                    // a replica lives in its primary's shard
    if (IsReplica(*node)) copy.OnNewShard();  // the primary has joined another shard
    WantSave();
  }
}

// ---- slots ----

void Core::Impl::AssignSlot(Slot slot, NodeView* node) {
  // The lease rests on voters that cannot have reported this node as failing. What a new voter answered earlier says
  // nothing about the voter that it replaces.
  if (const NodeView* old = owner[slot];
      old != nullptr && !old->is(kMyself) && node->slot_count == 0 && node->votes_with_slots) {
    node->answered_ms = std::min(node->answered_ms, old->answered_ms);
    node->provisionally_answered_ms = std::min(node->provisionally_answered_ms, LastAnswerMs(*old));
  }
  UnassignSlot(slot);
  owner[slot] = node;
  role_return.OnSlotAssigned();
  const bool to_our_primary = nodes.has_me() && node->id == me().primary;
  if (node->is(kMyself) || to_our_primary) emptied.reset(slot);
  if (to_our_primary) importing_from.Close(slot);
  assigned.set(slot);
  node->slots.set(slot);
  ++node->slot_count;
}

void Core::Impl::UnassignSlot(Slot slot) {
  map_changed = true;
  unclaimed.reset(slot);
  NodeView* old = nodes.Edit(owner[slot]);
  if (!old) return;
  owner[slot] = nullptr;
  CLUSTER_INVARIANT(old->slot_count > 0 && old->slots.test(slot));
  assigned.reset(slot);
  old->slots.reset(slot);
  --old->slot_count;
}

int Core::Impl::UnassignSlotsOf(NodeView* node) {
  const SlotSet slots = node->slots;
  ForEachSlot(slots, [&](Slot slot) { UnassignSlot(slot); });
  return static_cast<int>(slots.count());
}

void Core::Impl::CloseOpenSlots() {
  migrating_to.CloseAll();
  importing_from.CloseAll();
  map_changed = true;
}

// ---- epochs and what this node announces ----

Epoch Core::Impl::MaxEpoch() const {
  Epoch max = current_epoch;
  for (const auto& [id, node] : nodes.by_id()) max = std::max(max, node.config_epoch);
  return max;
}

bool Core::Impl::BumpConfigEpoch() {
  if (me().config_epoch != 0 && me().config_epoch == MaxEpoch()) return false;
  if (migrations.has_released()) return false;
  me().config_epoch = ++current_epoch;
  WantDurableSave();
  Say(Severity::kNotice, "New configEpoch set to {}", me().config_epoch);
  return true;
}

void Core::Impl::ApplyOptions() {
  const NodeView before = me();
  const Endpoint& announced = options.announced;
  if (!announced.ip.empty()) SetOwnIp(announced.ip);
  has_new_bus_port |= before.endpoint.bus_port != 0 && before.endpoint.bus_port != announced.bus_port;
  me().endpoint.port = announced.port;
  me().endpoint.tls_port = announced.tls_port;
  me().endpoint.bus_port = announced.bus_port;
  me().endpoint.hostname = announced.hostname;
  me().endpoint.client = announced.client;
  me().human_nodename = options.human_nodename;
  me().zone = options.zone;
  me().placement = options.spreads_voters ? std::optional(PlacementOf(options.zone, options.host)) : std::nullopt;
  const bool no_failover = options.replica_no_failover || options.group.witness;
  me().flags = static_cast<uint16_t>((me().flags & ~kNoFailover) | (no_failover ? kNoFailover : 0));
  if (!(before.endpoint == me().endpoint) || before.flags != me().flags ||
      before.human_nodename != me().human_nodename) {
    map_changed = true;
    WantSave();
  }
}

// ---- links ----

void Core::Impl::OpenLinkTo(NodeView* node) {
  if (node->endpoint.ip.empty() || is_clone) return;
  LinkId id = next_link++;
  links[id] = Link{.node = node, .created_ms = now};
  node->outbound = id;
  node->outbound_connected = false;
  node->outbound_created_ms = now;
  Emit(OpenLink{id, node->id, node->endpoint.ip, node->endpoint.bus_port, node->endpoint.hostname, false});
}

// The old link stays until the new one is open: to the other end a closed one would look as if it was given up.
void Core::Impl::RenewLink(LinkId old) {
  const auto it = links.find(old);
  if (it == links.end() || it->second.inbound || it->second.probe) return;
  NodeView* node = it->second.node;
  const bool under_way = std::ranges::any_of(links, [old](const auto& one) { return one.second.successor_of == old; });
  if (node == nullptr || node->outbound != old || under_way) return;
  const LinkId id = next_link++;
  links[id] = Link{.node = node, .successor_of = old, .created_ms = now};
  Emit(OpenLink{id, node->id, node->endpoint.ip, node->endpoint.bus_port, node->endpoint.hostname, false});
}

void Core::Impl::DetachLink(LinkId id) {
  auto it = links.find(id);
  if (it == links.end()) return;
  if (NodeView* node = it->second.node) {
    if (node->outbound == id) {
      node->outbound = 0;
      node->outbound_connected = false;
    }
    if (node->inbound == id) {
      node->inbound = 0;
      node->hung_up_ms = now;
      doubt_check_wanted = true;
      // Its answer tells that all is well before others hang up too, which would make a majority.
      if (Votes(*node) && node->outbound_connected && !node->ping_sent_ms) SendPing(node->outbound, MessageType::kPing);
    }
  }
  probes.erase(id);
  links.erase(it);
}

void Core::Impl::CloseLinkById(LinkId id) {
  DetachLink(id);
  Emit(CloseLink{id});
}

void Core::Impl::OnLinkAccepted(LinkId id) {
  if (is_clone) return Emit(CloseLink{id});
  links[id] = Link{.inbound = true, .open = true, .created_ms = now};
  strangers.push_back(id);
  if (strangers.size() <= kStrangersMax) return;
  std::erase_if(strangers, [this](LinkId other) { return !links.contains(other) || links.at(other).node != nullptr; });
  if (strangers.size() <= kStrangersMax) return;
  Say(Severity::kVerbose, "Closing an inbound link: {} of them are open that no known node has used", strangers.size());
  CloseLinkById(strangers.front());
}

void Core::Impl::OnLinkOpened(LinkId id) {
  auto it = links.find(id);
  if (it == links.end() || it->second.inbound) return;
  it->second.open = true;
  if (it->second.probe) return SendPing(id, MessageType::kPing);
  NodeView* node = it->second.node;
  if (const LinkId old = std::exchange(it->second.successor_of, 0)) {
    if (node == nullptr || node->outbound != old) return CloseLinkById(id);  // forgotten, or dialled anew meanwhile
    node->outbound = id;
    CloseLinkById(old);
  }
  node->outbound_connected = true;
  node->gone = false;
  node->knows_only_hostnames = false;  // it may run another version now
  // The first ping goes out at once. A pong still owed from the link before keeps its date, or a node that accepts
  // and never answers would look alive for ever.
  Millis owed_since = node->ping_sent_ms;
  // Whom an operator has removed meanwhile must not come back by a late MEET.
  const bool is_joining = node->is(kMeet) && (InHandshake(*node) || joining.active());
  const bool greets = std::exchange(node->is_owed_meet, false) || is_joining;
  SendPing(id, greets ? MessageType::kMeet : MessageType::kPing);
  if (owed_since) node->ping_sent_ms = owed_since;
  node->flags &= ~kMeet;
}

void Core::Impl::OnLinkClosed(const LinkClosed& event) {
  auto it = links.find(event.link);
  if (it == links.end()) return;
  if (event.over_buffer_limit) ++links_over_buffer_limit;
  if (NodeView* node = it->second.node; node && !it->second.inbound && !it->second.probe && !it->second.successor_of) {
    // Nobody may be there any more: the time counts from now. (Or nobody ever was, when it was refused.)
    if (!node->ping_sent_ms) node->ping_sent_ms = now;
    if (!event.over_buffer_limit) node->gone = true;
  }
  DetachLink(event.link);
}

void Core::Impl::AttachInbound(LinkId id, Link& link, NodeView* node) {
  if (!link.inbound || link.node == node) return;
  if (link.node && link.node->inbound == id) link.node->inbound = 0;
  if (node->inbound) CloseLinkById(node->inbound);  // the node dialled anew; its old link is stale
  link.node = node;
  if (!node->called && node->outbound_connected) {  // it knows us now: what it did not believe before it may
    links[node->outbound].extra_pings = 0;
    SendPing(node->outbound, MessageType::kPing);
  }
  node->called = true;
  node->inbound = id;
  node->inbound_created_ms = link.created_ms;
}

}  // namespace tessera::cluster
