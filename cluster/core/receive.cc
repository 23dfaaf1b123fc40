// One message from the bus: who says it, what of it is believed, who acts on it.
#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {

void Core::Impl::Receive(const MessageReceived& event) {
  auto link = links.find(event.link);
  if (link == links.end() || !link->second.open) return;
  auto decoded = Decode(event.bytes);
  if (auto* error = std::get_if<DecodeError>(&decoded)) {
    Say(Severity::kVerbose, "Ignored a bus message from {}: {}", event.peer_ip, error->reason);
    return;
  }
  auto& message = std::get<Message>(decoded);
  const Header& h = message.header;
  received.Count(h.type, event.bytes.size());
  link->second.received_ms = now;
  if (h.sender.empty()) return;

  NodeView* known = nodes.Find(h.sender);
  if (known && InHandshake(*known)) known = nullptr;
  Received r{event.link, &link->second, message, h, event, known, known};
  if (h.hash_prefixes != hash_prefixes) {
    if (!TakeHashPrefixes(r)) return RefuseOtherHashPrefixes(r);
    // The other node has refused the first greeting.
    if (!r.link->inbound && !known) return SendPing(event.link, MessageType::kMeet);
  }
  if (const auto* body = std::get_if<GossipBody>(&message.body)) LearnProof(r, body->extensions);
  if (r.link->probe) return ReceiveOnProbe(r);
  if (r.sender && r.sender != &me()) {
    if (!Trusts(r)) r.sender = nullptr;
    if (const auto* body = std::get_if<GossipBody>(&message.body)) {
      if (r.link->inbound)
        OnClaim(r);
      else if (r.sender)
        LearnRejection(r, body->extensions);
    }
    // Either may have closed links, and an accepted claim makes its sender the node.
    link = links.find(event.link);
    if (link == links.end()) return;
    r.link = &link->second;
    if (!r.sender && Trusts(r)) r.sender = known;
  }
  // An outbound link speaks for the node it was opened to; another id on it is settled below, for pings only.
  const bool gossip = std::holds_alternative<GossipBody>(message.body);
  NodeView* peer = r.link->node;
  if (!gossip && !r.link->inbound && peer && peer->id != h.sender) return;
  if (r.sender == &me() && !gossip) return;
  if (r.sender && r.sender != &me()) LearnHeader(r);

  if (gossip) return ReceiveGossipMessage(r);
  if (!r.sender) {
    if (h.type == MessageType::kFail)
      Say(Severity::kNotice, "Ignoring a FAIL message from unknown node {}", h.sender.view());
    return;
  }
  switch (h.type) {
    case MessageType::kFail: {
      NodeView* failing = nodes.Find(std::get<FailBody>(message.body).node);
      if (!failing || failing == &me() || Failed(*failing)) return;
      Say(Severity::kNotice, "FAIL message received from {} about {}", NodeName(*r.sender), NodeName(*failing));
      BecomeFailed(failing);
      return;
    }
    case MessageType::kPublish:
    case MessageType::kPublishShard: {
      auto& body = std::get<PublishBody>(message.body);
      Emit(Publish{h.type == MessageType::kPublishShard, std::move(body.channel), std::move(body.message)});
      return;
    }
    case MessageType::kFailoverAuthRequest:
      Apply(election.OnRival(*r.sender, h.current_epoch));
      return Apply(voter.OnRequest(*r.sender, h));
    case MessageType::kFailoverAuthAck:
      return Apply(election.OnVote(*r.sender, h.current_epoch));
    case MessageType::kMfStart:
      return OnManualFailoverRequest(*r.sender, h);
    case MessageType::kUpdate:
      return OnUpdate(r, std::get<UpdateBody>(message.body));
    default:
      return;
  }
}

// No key may change its slot, so only a node without keys that knows of no slots takes them. A stray ping is no reason.
bool Core::Impl::TakeHashPrefixes(const Received& r) {
  const bool is_empty = !loading && replication.dataset != Dataset::kLoading && replication.keys == Keys::kNone;
  const bool is_blank = hash_prefixes.empty() && assigned.none() && is_empty;
  const bool meets = r.link->inbound ? r.header.type == MessageType::kMeet && !options.ignores_meet
                                     : r.link->node != nullptr && InHandshake(*r.link->node);
  const bool is_peer = r.known != nullptr && r.known == r.link->node;
  if (!is_blank || options.in_group() || !(meets || is_peer)) return false;
  hash_prefixes = r.header.hash_prefixes;
  Say(Severity::kNotice, "Taking the cluster-hash-prefixes {} of node {}", hash_prefixes.Description(),
      r.header.sender.view());
  map_changed = true;
  WantDurableSave();
  return true;
}

// The same slot means other keys to the sender, so nothing in its message counts. The reply lets it take this node's
// prefixes, or log the difference too.
void Core::Impl::RefuseOtherHashPrefixes(const Received& r) {
  constexpr Millis kNoteEveryMs = 10000;
  const Header& h = r.header;
  if (h.type == MessageType::kPing || h.type == MessageType::kMeet) {
    Message reply = MakeMessage(MessageType::kPong);
    reply.body = GossipBody();
    SendMessage(r.link_id, reply);
  }
  if (now < next_prefixes_note_ms && h.type != MessageType::kMeet) return;
  next_prefixes_note_ms = now + kNoteEveryMs;
  if (h.hash_prefixes.empty() && h.abilities != 0 && h.slots.none())
    return Say(Severity::kNotice,
               "Offering the cluster-hash-prefixes to node {} at {}:{}. It can join only if it is empty",
               h.sender.view(), r.event.peer_ip, h.port);
  Say(Severity::kWarning, "Refusing node {} at {}:{}: its cluster-hash-prefixes are {}, and this node has {}",
      h.sender.view(), r.event.peer_ip, h.port, h.hash_prefixes.Description(), hash_prefixes.Description());
}

// What every message of a known node says of it.
void Core::Impl::LearnHeader(Received& r) {
  NodeView* sender = r.sender;
  const Header& h = r.header;
  AttachInbound(r.link_id, *r.link, sender);
  if (election.DependsOn(*sender)) failover_check_wanted = true;
  if (h.extensions) sender->flags |= kExtensionsSupported;
  sender->abilities = h.abilities;
  sender->votes_again = VotesAgain(h);
  NoticeReturn(sender);
  sender->data_received_ms = now;
  sender->gone = false;
  // The current epoch of a stand-in (saving/unsaved.h) may be older than the config epochs that it reports.
  current_epoch = std::max({current_epoch, h.current_epoch, h.config_epoch});
  // A replica speaks with its primary's.
  if (h.primary.empty() && h.config_epoch > sender->config_epoch) {
    sender->config_epoch = h.config_epoch;
    WantSaveBeforeActing();
  }
  sender->offset = h.offset;
  sender->copy = h.copy;
  if (h.settled) sender->settled = h.settled;
  sender->serves = h.cluster_ok && h.copy.state == CopyState::kCurrent && h.primary.empty() && !h.lacks_majority;
  sender->link_up = h.link_up;
  sender->voters_version = h.voters_version;
  sender->lacks_majority = h.lacks_majority;
  sender->claims_slots = h.primary.empty() && h.slots.any();
  Apply(grantor.OnHeader(h));
  const auto* body = std::get_if<GossipBody>(&r.message.body);
  // Before this message renews any lease: the voters may have changed.
  if (body != nullptr && body->extensions.voters) {
    const VoterReport& report = *body->extensions.voters;
    if (report.voters && report.voters->version > voters().version) AdoptVoters(*report.voters);
    Apply(electorate.OnReport(*sender, report));
    if (report.request && body->extensions.shard_id)
      grantor.OnRequest(*sender, *body->extensions.shard_id, *report.request);
    if (report.grant) Apply(lease.OnGrant(*sender, *report.grant));
  }
  if (std::exchange(sender->volume_lost, false)) WantSave();
  Apply(voter.OnHeader(h));
  Apply(manual.OnHeader(h));
  if (body != nullptr && body->extensions.in_sync) {
    Apply(in_sync.OnReport(*sender, h.current_epoch, *body->extensions.in_sync, election.Candidacy()));
    failover_check_wanted |= election.requested();
  }
}

void Core::Impl::LearnOwnAddress(const Received& r, bool meets) {
  const bool is_from_other_machine = r.sender != nullptr && r.event.peer_ip != r.event.local_ip;
  if (!saved_ip.empty() && is_from_other_machine) OnOwnAddress({r.event.local_ip});
  const bool unknown = me().endpoint.ip.empty() || (own_address_guessed && r.sender);
  if (!options.announced.ip.empty() || (!unknown && !meets)) return;
  if (r.event.local_ip.empty()) return;
  own_address_guessed = false;
  if (r.event.local_ip == me().endpoint.ip) return;
  me().endpoint.ip = r.event.local_ip;
  map_changed = true;
  WantSave();
  Say(Severity::kNotice, "This node's address is now {}: {} reached it there", me().endpoint.ip, r.event.peer_ip);
}

Endpoint Core::Impl::EndpointFrom(const Received& r) const {
  const Header& h = r.header;
  Endpoint e;
  e.ip = h.ip.empty() ? r.event.peer_ip : h.ip;
  const bool tls_first = TlsComesFirst(h, options);
  e.port = tls_first ? h.pport : h.port;
  e.tls_port = tls_first ? h.port : h.pport;
  e.bus_port = h.bus_port;
  return e;
}

// On an outbound link to a node in handshake: it now has a name. Elsewhere: is it the node we dialled?
bool Core::Impl::CompleteHandshake(Received& r) {
  if (r.link->inbound || !r.link->node) return true;
  NodeView* peer = r.link->node;
  if (InHandshake(*peer)) {
    if (NodeView* node = r.known) {
      Endpoint place = peer->endpoint;
      const bool ordered = peer->ordered;
      RemoveNode(peer);
      if (node == &me()) return false;
      Say(Severity::kVerbose, "Handshake: node {} is known already", NodeName(*node));
      if (!ordered) {
        if (place.ip != node->endpoint.ip || place.bus_port != node->endpoint.bus_port) Probe(node, place, false);
        return false;
      }
      // An operator says where it is: whatever it could prove before does not count against it.
      if (keyring.RemoveHolder(node->id)) Emit(SaveSecret{});
      node->proven = false;
      MoveTo(node, place);
      MeetAgain(node);
      return false;
    }
    if (nodes.Find(r.header.sender)) return false;  // a temporary name of ours; never happens by chance
    RenameNode(peer, r.header.sender);
    NoteInvitation(peer->id);
    peer->flags = static_cast<uint16_t>((peer->flags & ~(kHandshake | kMeet)) | RoleIn(r.header.flags));
    Say(Severity::kNotice, "Handshake with node {} completed", NodeName(*peer));
    WantSave();
    r.sender = peer;
    LearnHeader(r);
    // A Tessera node goes round by itself.
    if (r.header.abilities == 0) BroadcastPong(PongTo::kEverybody, {peer});
    return true;
  }
  if (peer->id != r.header.sender) {
    Say(Severity::kWarning,
        "Node {} answers at {}:{} where {} was expected: two nodes exchanged addresses, or one lost its nodes.conf. "
        "Waiting for {} to connect from its new address",
        r.header.sender.view(), peer->endpoint.ip, peer->endpoint.bus_port, NodeName(*peer), peer->id.view());
    const Endpoint place = peer->endpoint;
    NoticeNewcomerInPlaceOf(peer, r);
    CloseLinkById(r.link_id);
    peer->endpoint.ip.clear();
    peer->endpoint.port = peer->endpoint.tls_port = peer->endpoint.bus_port = 0;
    peer->flags |= kNoAddress;
    peer->gone |= options.in_group();  // its process has ended, so it needs no grace
    map_changed = true;
    WantSave();
    if (r.known && r.known != &me() && !r.known->outbound_connected) Probe(r.known, place, false);
    return false;
  }
  return true;
}

// `peer` has answered the ping that was sent at `ping_ms`, or none if that is 0.
void Core::Impl::LearnAnswer(const Received& r, NodeView* peer, Millis ping_ms) {
  const Header& h = r.header;
  // A node that does not trust this one leaves out its shard. It may elect a successor.
  const bool trusts = h.abilities == 0 || std::get<GossipBody>(r.message.body).extensions.shard_id;
  Millis& answered_ms = h.provisional ? peer->provisionally_answered_ms : peer->answered_ms;
  if (trusts && h.voters_version <= voters().version) answered_ms = std::max(answered_ms, ping_ms);
  peer->has_no_doubt = trusts && h.has_no_doubt && !h.provisional;
  if (peer->id == me().primary && h.copy.state != CopyState::kStarting) copy.OnPrimaryOffset(ping_ms, h.offset);
  if (LastAnswerMs(*peer) >= peer->hung_up_ms) peer->hung_up_ms = 0;
  if (!state_ok && (Votes(*peer) || restart || peer->shard_id == me().shard_id)) state_check_wanted = true;
}

void Core::Impl::ClearSuspicion(NodeView* peer) {
  if (Suspected(*peer)) {
    peer->flags &= ~kPfail;
    state_check_wanted = true;
    WantSave();
  } else if (Failed(*peer)) {
    ClearFailureIfAllowed(peer);
  }
}

void Core::Impl::ReceiveGossipMessage(Received& r) {
  const Header& h = r.header;
  const auto& body = std::get<GossipBody>(r.message.body);
  if (h.type != MessageType::kPong) {
    const bool joins = !r.known && LetsSenderJoin(r);
    LearnOwnAddress(r, joins || (h.type == MessageType::kMeet && (r.sender || !passwords.are_needed)));
    const Endpoint from = EndpointFrom(r);
    // Who asks again while it is being dialled is not dialled twice.
    if (joins && !HandshakeInProgress(from.ip, MainPort(from), from.bus_port)) {
      StartJoining();
      NodeView* node = AddNode(RandomNodeId(rng), kHandshake);
      node->endpoint = from;
      OpenLinkTo(node);
      Say(Severity::kVerbose, "Node {} at {}:{} asks to meet; connecting to it", h.sender.view(), node->endpoint.ip,
          node->endpoint.bus_port);
      LearnGossip(h, body, nullptr);
      WantSave();
    }
    if (!r.link->inbound) r.link->owed_ping_ms = body.extensions.ping_ms;
    // Who tells of nobody knows nobody.
    const bool alone = body.entries.empty() && (r.sender || h.type == MessageType::kMeet);
    const bool needs_all = alone || (!r.known && r.link->is_guests);
    // A restarted primary must compare itself with all its replicas, also those that its nodes.conf does not list.
    const bool restarts = h.copy.state == CopyState::kStarting || h.copy.state == CopyState::kRestored;
    std::vector<const NodeView*> about;
    if (needs_all || (restarts && r.sender))
      for (const NodeView* node : nodes.all())
        if (needs_all || node->primary == h.sender) about.push_back(node);
    SendPing(r.link_id, MessageType::kPong, about);
  }
  if (r.known && !r.sender && r.link->inbound) return;  // somebody who says to be it
  if (!CompleteHandshake(r)) return;

  NodeView* peer = r.link->node;
  if (r.sender && r.sender != &me() && ((r.sender->flags ^ h.flags) & kNoFailover) != 0) {
    r.sender->flags ^= kNoFailover;
    WantSave();
  }
  if (!r.link->inbound && h.type == MessageType::kPong) {
    peer->pong_received_ms = now;
    LearnAnswer(r, peer, peer->ping_sent_ms);
    peer->claim_answered_ms = now;
    peer->ping_sent_ms = 0;
    // Asked about a claim, the node says itself that it announces another address now.
    const std::string& announced_ip = h.ip.empty() ? peer->endpoint.ip : h.ip;
    if (peer->claim && announced_ip == peer->claim->ip && h.bus_port == peer->claim->bus_port)
      return MoveTo(peer, *peer->claim);
    // It announces where it was found as well: that is what clients and others are to hear.
    if (!peer->other_ip.empty() && h.ip == peer->other_ip) return MoveTo(peer, EndpointFrom(r));
    if (HasToProve(*r.link)) {
      unproven_links = true;
      if (TimeToAsk(*r.link)) {
        ++r.link->extra_pings;
        SendPing(r.link_id, MessageType::kPing);
      }
    }
    ClearSuspicion(peer);
  }
  if (!r.sender || r.sender == &me()) return;
  if (r.link->inbound && h.type == MessageType::kPong && r.link->own_ping_ms != 0 && body.extensions.ping_ms) {
    LearnAnswer(r, r.sender, std::min(*body.extensions.ping_ms, r.link->own_ping_ms));
    ClearSuspicion(r.sender);
  }

  LearnRole(r);
  if (r.sender->id == me().primary) WatchLoadingPrimary(r.sender, r.link->process);
  // It announces that it serves again. This node's last ping has been answered, so the paths work both ways.
  if (Failed(*r.sender) && r.sender->serves && r.sender->outbound_connected && r.sender->ping_sent_ms == 0)
    ClearFailureIfAllowed(r.sender);
  NodeView* claimant = IsPrimary(*r.sender) ? r.sender : nodes.PrimaryOf(*r.sender);
  recent_imports.OnSlotsReported(*r.sender, h.slots);
  in_sync.transfers().OnSlotsReported(*r.sender, h.slots);
  const bool news = claimant && claimant->slots != h.slots;
  if (news && claimant == r.sender) {
    LearnClaims(r.sender, h.config_epoch, h.slots);
    ReportGivenSlots(*r.sender, r.sender->slots & unclaimed & emptied);
  }
  Apply(late_slots.OnClaims(*r.sender));
  if (news || (claimant && h.config_epoch < claimant->config_epoch)) CorrectStaleClaims(r);
  LearnGossip(h, body, r.sender);
  ResolveEpochCollision(*r.sender);
  LearnExtensions(body.extensions, r.sender);
  LeaveSubReplication();
}

// A primary has sent the role that it had before its promotion. On a link of that time, the message is only late.
// On a later link, the node has started from an old volume, and will not serve its slots.
void Core::Impl::FailIfPromotionIsForgotten(const Received& r) {
  NodeView* sender = r.sender;
  const bool is_later_link = !r.link->inbound && r.link->created_ms > sender->promoted_ms;
  if (!is_later_link || Failed(*sender)) return;
  Say(Severity::kWarning, "Marking node {} as failing: it has an old nodes.conf, in which it is a replica",
      NodeName(*sender));
  BecomeFailed(sender);
  DeclareFailed(*sender);
}

void Core::Impl::LearnRole(Received& r) {
  NodeView* sender = r.sender;
  const Header& h = r.header;
  if (h.primary.empty()) {
    // After CLUSTER RESET a replica knows no other node, so it does not report its new shard to this one.
    const auto& body = std::get<GossipBody>(r.message.body);
    const bool was_reset = IsReplica(*sender) && h.slots.none() && body.entries.empty() && !body.extensions.shard_id;
    BecomeKnownPrimary(sender);
    if (was_reset && !options.in_group()) SetShard(sender, RandomNodeId(rng));
    return;
  }
  NodeView* primary = nodes.Find(h.primary);
  if (primary == sender) return;
  const bool predates_promotion = ServesSlots(*sender) && h.config_epoch < sender->config_epoch && primary != nullptr &&
                                  primary->slot_count == 0 && primary->shard_id == sender->shard_id;
  // With synchronous replication, a successor may have the smaller epoch.
  if (predates_promotion && !in_sync.state().on) return FailIfPromotionIsForgotten(r);
  // Each peer has two links, so a message from before its promotion can arrive after its claim. Ignore the old role.
  const bool may_be_late = now - sender->promoted_ms <= options.node_timeout_ms;
  if (predates_promotion && may_be_late && h.current_epoch <= sender->config_epoch) return;
  if (IsPrimary(*sender)) {
    Say(Severity::kNotice, "Node {} is now a replica of {}", NodeName(*sender), h.primary.view());
    // A failover inside the shard: what the old primary held and now claims for the new one goes over at once, so
    // that there is no moment with slots of nobody until the new primary speaks for itself.
    const SlotSet moved = sender->slots & h.slots;
    const bool same_shard = primary && primary != &me() && !primary->is(kHandshake) &&
                            (primary->primary == sender->id || primary->shard_id == sender->shard_id);
    const bool newer = primary && (h.config_epoch > primary->config_epoch ||
                                   (IsPrimary(*primary) && h.config_epoch == primary->config_epoch));
    BecomeKnownReplica(sender, nullptr);
    if (same_shard && newer && moved.any()) {
      BecomeKnownPrimary(primary);
      primary->config_epoch = h.config_epoch;
      ForEachSlot(moved, [&](Slot slot) { AssignSlot(slot, primary); });
      WantDurableSave();
    }
  }
  if (primary) BecomeKnownReplica(sender, primary);
}

}  // namespace tessera::cluster
