// What this node tells the others in pings, pongs and meets, and what it believes of what they tell of third nodes.
#include <algorithm>
#include <climits>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

// These limits apply between Tessera nodes. A node sends more messages in a larger cluster, so each node is mentioned
// about as often as in a small one. Without limits, the traffic would grow with the square of the size.
constexpr int kRandomEntriesMax = 10;
constexpr size_t kUnresponsiveEntriesMax = 16;

}  // namespace

// ---- sending ----

Message Core::Impl::MakeMessage(MessageType type) {
  Message m;
  Header& h = m.header;
  h.type = type;
  // A replica speaks for its primary: slots and config epoch are the primary's, the replica flag says so.
  NodeView* primary = nodes.PrimaryOf(me());
  const NodeView& speaker = IsReplica(me()) && primary ? *primary : me();
  h.sender = me().id;
  h.current_epoch = current_epoch;
  h.config_epoch = speaker.config_epoch;
  h.copy = copy.Current();
  h.settled = primary_wait.Report();
  // Other servers rank replicas by this alone, and an offset from another shard's history must not count there.
  h.offset = h.copy.state == CopyState::kForeign ? 0 : replication.offset;
  h.slots = speaker.slots;
  h.primary = me().primary;
  h.ip = options.announced.ip;
  h.port = options.tls_cluster ? me().endpoint.tls_port : me().endpoint.port;
  h.pport = options.tls_cluster ? me().endpoint.port : me().endpoint.tls_port;
  h.bus_port = me().endpoint.bus_port;
  h.flags = me().flags;
  h.cluster_ok = state_ok;
  h.abilities = static_cast<uint16_t>(AbilitiesOf(me()) | (joining.active() ? kJoining : 0));
  h.voters_version = voters().version;
  h.lacks_majority = me().lacks_majority && lease.LacksMajority();  // answers may have come since the last tick
  h.link_up = replication.primary_link_up;
  h.hash_prefixes = hash_prefixes;
  h.paused = IsPrimary(me()) && manual.offset_is_final();
  m.body = EmptyBody{};
  voted |= type == MessageType::kFailoverAuthAck || type == MessageType::kFailoverAuthRequest;
  return m;
}

void Core::Impl::SendMessage(LinkId link, const Message& message) {
  if (!hand_over.IsSilent()) SendEvenIfSilent(link, message);
}

void Core::Impl::SendEvenIfSilent(LinkId link, const Message& message) {
  auto it = links.find(link);
  if (it == links.end() || !it->second.open) return;
  SendEncoded(link, message.header.type, Share(Encode(message)));
}

void Core::Impl::SendEncoded(LinkId link, MessageType type, SharedBytes bytes) {
  sent.Count(type, bytes->size());
  Emit(Send{link, std::move(bytes)});
}

void Core::Impl::Broadcast(const Message& message) {
  if (hand_over.IsSilent()) return;
  SharedBytes bytes;
  for (const NodeView* node : nodes.all()) {
    if (node->is(kMyself | kHandshake) || !node->outbound_connected) continue;
    if (bytes == nullptr) bytes = Share(Encode(message));
    SendEncoded(node->outbound, message.header.type, bytes);
  }
}

std::vector<const NodeView*> Core::Impl::ChooseGossip(const NodeView* peer, const std::vector<const NodeView*>& about) {
  const bool is_limited = peer != nullptr && peer->abilities != 0;
  std::vector<const NodeView*> chosen;
  for (const NodeView* node : about)
    if (node != &me() && node != peer && !node->is(kHandshake) && (!node->is(kNoAddress) || Suspected(*node)))
      chosen.push_back(node);
  const auto is_chosen = [&chosen](const NodeView* node) { return std::ranges::count(chosen, node) != 0; };
  // A tenth of the cluster: with two exchanges per node and node timeout, a majority's failure reports then meet
  // within the reports' validity.
  int fresh = static_cast<int>(nodes.size()) - 2;
  const int tenth = std::clamp(static_cast<int>(nodes.size()) / 10, 3, is_limited ? kRandomEntriesMax : INT_MAX);
  const int wanted = std::min(tenth, fresh);
  for (int attempts = wanted * 3; attempts > 0 && fresh > 0 && std::ssize(chosen) < wanted; --attempts) {
    NodeView* node = RandomNode();
    if (node == &me() || node == peer || Suspected(*node) || is_chosen(node)) continue;
    if (!node->is(kHandshake | kNoAddress) && (node->outbound || node->slot_count != 0)) chosen.push_back(node);
    --fresh;
  }
  size_t left = is_limited ? kUnresponsiveEntriesMax : unresponsive.size();
  for (size_t visited = 0; visited < unresponsive.size() && left != 0; ++visited) {
    const NodeView* node = unresponsive[gossip_cursor = (gossip_cursor + 1) % unresponsive.size()];
    if (!IsUnresponsive(*node) || is_chosen(node)) continue;
    chosen.push_back(node);
    --left;
  }
  return chosen;
}

void Core::Impl::SendPing(LinkId link_id, MessageType type, const std::vector<const NodeView*>& about) {
  auto it = links.find(link_id);
  if (it == links.end() || !it->second.open) return;
  NodeView* peer = it->second.node;
  const bool probe = it->second.probe;
  it->second.last_ping_ms = now;
  // Of several unanswered pings the oldest counts.
  if (peer && !it->second.inbound && !probe && type == MessageType::kPing && !peer->ping_sent_ms)
    peer->ping_sent_ms = now;

  Message m = MakeMessage(type);
  m.header.extensions = true;  // says that extensions are understood here, even when none follows
  m.header.has_no_doubt = peer != nullptr && !probe && HasNoDoubtOf(*peer);
  GossipBody body;
  for (const NodeView* node : ChooseGossip(peer, about)) {
    const Endpoint& e = node->endpoint;
    body.entries.push_back(
        GossipEntry{node->id, IsLate(*node) ? static_cast<uint32_t>(UnixTime(node->ping_sent_ms) / 1000) : 0,
                    static_cast<uint32_t>(UnixTime(node->pong_received_ms) / 1000), e.ip,
                    options.tls_cluster ? e.tls_port : e.port, options.tls_cluster ? e.port : e.tls_port, e.bus_port,
                    static_cast<uint16_t>(node->flags & ~kMeet), node->volume_lost});
  }

  if (peer == nullptr && it->second.is_guests && it->second.abilities == 0) AddGuestsToGossip(body);

  if (peer && !probe && peer->is(kExtensionsSupported)) {
    Extensions& x = body.extensions;
    x.in_sync = in_sync.ReportFor(*peer);
    if (!me().endpoint.hostname.empty()) x.hostname = me().endpoint.hostname;
    if (!peer->knows_only_hostnames) {
      if (!me().human_nodename.empty()) x.human_nodename = me().human_nodename;
      for (const auto& [id, until] : forgotten)
        if (until > now) x.forgotten.push_back({id, static_cast<uint64_t>((until - now + 999) / 1000)});
      x.shard_id = me().shard_id;
      x.client = me().endpoint.client;
      // Other servers may log each extension that they do not know.
      const bool accepts_zone = peer->abilities != 0 || !peer->zone.empty();
      if (accepts_zone && !me().zone.empty()) x.zone = me().zone;
    }
    if (electorate.ReportsTo(*peer)) {
      x.voters = electorate.ReportFor(*peer, in_sync.IsRecorded());
      // A first grant costs the peer a save, and only those of listed voters count.
      if (type == MessageType::kPing && IsListedVoter(*peer)) x.voters->request = lease.Request();
      Apply(grantor.AddGrant(*peer, *x.voters));
    }
    if (peer->abilities != 0 && peer->shard_id == me().shard_id) x.failover = options.failover;
    if (peer->abilities != 0) x.placement = me().placement;
    if (peer->abilities != 0) x.guests = GuestsToReport();
    x.failed_primary = primary_wait.NewsFor(*peer);
    if (options.in_group()) x.member = me().member;
    if ((peer->abilities & kSharesSettings) != 0) x.settings = me().settings;
  }
  if (type == MessageType::kPing && it->second.inbound) body.extensions.ping_ms = it->second.own_ping_ms = now;
  if (type == MessageType::kPong) body.extensions.ping_ms = std::exchange(it->second.owed_ping_ms, std::nullopt);
  AddProof(it->second, peer, body.extensions);
  m.body = std::move(body);
  SendMessage(link_id, m);
}

void Core::Impl::BroadcastPong(PongTo whom, const std::vector<const NodeView*>& about) {
  for (const NodeView* node : nodes.all()) {
    if (node->is(kMyself | kHandshake) || !node->outbound_connected) continue;
    if (whom == PongTo::kSiblings) {
      bool sibling =
          IsReplica(*node) && !node->primary.empty() && (node->primary == me().id || node->primary == me().primary);
      if (!sibling) continue;
    }
    SendPing(node->outbound, MessageType::kPong, about);
  }
}

void Core::Impl::SendUpdate(const NodeView* to, const NodeView* about) {
  if (!to->outbound_connected) return;
  Message m = MakeMessage(MessageType::kUpdate);
  m.body = UpdateBody{about->config_epoch, about->id, about->slots & ~unclaimed};
  SendMessage(to->outbound, m);
}

// ---- handshakes ----

bool Core::Impl::HandshakeInProgress(std::string_view ip, uint16_t port, uint16_t bus_port) {
  return std::ranges::any_of(nodes.by_id(), [&](const auto& entry) {
    const NodeView& n = entry.second;
    return InHandshake(n) && n.endpoint.ip == ip && MainPort(n.endpoint) == port && n.endpoint.bus_port == bus_port;
  });
}

void Core::Impl::StartHandshake(std::string_view ip, uint16_t port, uint16_t bus_port) {
  if (HandshakeInProgress(ip, port, bus_port)) return;
  StartJoining();
  NodeView* node = AddNode(RandomNodeId(rng), kHandshake | kMeet);
  node->ordered = true;
  node->endpoint.ip = ip;
  (options.tls_cluster ? node->endpoint.tls_port : node->endpoint.port) = port;
  node->endpoint.bus_port = bus_port;
  OpenLinkTo(node);
}

void Core::Impl::StartJoining() {
  // Alone and without slots it belonged to no majority, but it was not cut off from one either.
  if (joining.Start()) lease.set_minority_ms(0);
}

// Links lead both ways, and what either side says on them is believed.
bool Core::Impl::KnownToAll() const {
  return std::ranges::all_of(nodes.by_id(), [&](const auto& entry) {
    const NodeView& node = entry.second;
    if (&node == &me() || node.is(kNoAddress | kPfail | kFail)) return true;
    if (InHandshake(node) || !node.outbound_connected || !node.inbound || !node.answered_ms) return false;
    const Link& link = links.at(node.outbound);
    return !(link.abilities & kProvesItself) || ProofsExchanged(link);
  });
}

bool Core::Acquainted() const {
  const auto joins = [](const NodeView* node) { return (node->abilities & kJoining) != 0; };
  return !impl_->joining.active() && impl_->KnownToAll() && std::ranges::none_of(impl_->nodes.all(), joins);
}

// ---- learning ----

void Core::Impl::LearnGossip(const Header& header, const GossipBody& body, NodeView* sender) {
  const bool tls_first = TlsComesFirst(header, options);
  for (const GossipEntry& g : body.entries) {
    if (g.id.empty()) continue;
    const uint16_t port = tls_first ? g.pport : g.port;
    const uint16_t tls_port = tls_first ? g.port : g.pport;
    const bool failing = g.flags & (kFail | kPfail);
    NodeView* node = nodes.Find(g.id);
    if (node == &me()) continue;
    if (!node) {
      // Only somebody known may introduce nodes, or two clusters would merge by an address used twice.
      if (!sender || (g.flags & (kNoAddress | kHandshake)) || IsForgotten(g.id) || g.ip.empty()) continue;
      if (options.in_group()) continue;  // members are found by their names
      // Who is about to tell its name here need not be dialled twice.
      if (HandshakeInProgress(g.ip, options.tls_cluster ? tls_port : port, g.bus_port)) continue;
      uint16_t flags = static_cast<uint16_t>(RoleIn(g.flags) | (g.flags & (kFail | kNoFailover)));
      const bool was_guest = guests.contains(g.id);
      node = AddNode(g.id, flags);
      node->endpoint.ip = g.ip;
      node->endpoint.port = port;
      node->endpoint.tls_port = tls_port;
      node->endpoint.bus_port = g.bus_port;
      if (joining.active()) node->flags |= kMeet;
      // Its primary may be getting its first slot from this node. A Valkey replica would follow this node's late claim.
      if (!was_guest) OpenLinkTo(node);
      Say(Severity::kVerbose, "Node {} was introduced by {}; connecting to it", NodeName(*node), NodeName(*sender));
      WantSave();
      continue;
    }
    if (sender && (IsPrimary(*sender) || Votes(*sender))) {
      if (failing) {
        if (node->failure_reports.Add(sender->id, now))
          Say(Severity::kVerbose, "Node {} reports node {} as not reachable", NodeName(*sender), NodeName(*node));
        BecomeFailedIfMajorityAgrees(node);
      } else {
        node->failure_reports.Remove(sender->id);
      }
    }
    if (sender && !failing && g.ping_sent_s == 0) node->vouched_ms = now;
    if (sender && failing && sender->primary == node->id && !sender->lacks_majority && sender->copy.caught_up())
      FailCutOffPrimary(node, *sender);
    // A replica that starts late finds the new node already joined, and cannot see this for itself.
    if (sender && sender->abilities != 0 && g.volume_lost && Failed(*node) && !std::exchange(node->volume_lost, true))
      WantSave();
    if (sender && sender->abilities != 0 && g.ping_sent_s != 0) AskWhoIsLate(node, *sender);
    // Somebody else heard from it lately, and nobody suspects it: no need to ping it ourselves yet. Never believe a
    // date from the future.
    if (!failing && node->ping_sent_ms == 0 && !node->is(kFail | kPfail) &&
        node->failure_reports.Expire(now, options.node_timeout_ms) == 0) {
      Millis heard = static_cast<Millis>(g.pong_received_s) * 1000 - wall_ahead_ms;
      if (heard <= now + 500 && heard > node->pong_received_ms) node->pong_received_ms = heard;
    }
    // We cannot reach it, the sender can, and under another address: see who answers there.
    const Endpoint& e = node->endpoint;
    if (sender && !InHandshake(*node) && (!node->outbound_connected || node->is(kFail | kPfail)) && !failing &&
        !(g.flags & kNoAddress) && !g.ip.empty() && (e.ip != g.ip || e.bus_port != g.bus_port) &&
        Probe(node, Endpoint{.ip = g.ip, .port = port, .tls_port = tls_port, .bus_port = g.bus_port}, false))
      Say(Severity::kVerbose, "Node {} is known to {} under a new address; checking which node answers there",
          NodeName(*node), NodeName(*sender));
  }
}

void Core::Impl::LearnExtensions(const Extensions& extensions, NodeView* sender) {
  // Who tells its name and no shard is a Redis 7.0, unless it has abilities that those do not know either.
  if (extensions.hostname) sender->knows_only_hostnames = !extensions.shard_id && sender->abilities == 0;
  if (extensions.internal_secret) sender->internal_secret = *extensions.internal_secret;
  if (extensions.member && std::exchange(sender->member, *extensions.member) != *extensions.member) map_changed = true;
  if (extensions.failover) sender->failover = extensions.failover;
  if (extensions.settings) sender->settings = extensions.settings;
  // A sender that does not trust this node yet leaves out its shard, and most other extensions.
  if (extensions.shard_id) sender->placement = extensions.placement;
  // In any other message, a missing extension means that the sender has no such value.
  const bool is_complete = sender->abilities == 0 || extensions.shard_id;
  if (is_complete) sender->zone = extensions.zone.value_or("");
  std::string hostname = extensions.hostname.value_or("");
  std::string human_nodename = extensions.human_nodename.value_or("");
  if (is_complete && (sender->endpoint.hostname != hostname || sender->human_nodename != human_nodename ||
                      sender->endpoint.client != extensions.client)) {
    sender->endpoint.hostname = hostname;
    sender->human_nodename = human_nodename;
    sender->endpoint.client = extensions.client;
    map_changed = true;
    WantSave();
  }
  // A primary that runs Redis 7.0 knows no shards, and each of its replicas has drawn an id for it.
  if (NodeView* primary = nodes.PrimaryOf(*sender)) {
    SetShard(sender, primary->shard_id);
  } else if (extensions.shard_id && !extensions.shard_id->empty()) {
    SetShard(sender, *extensions.shard_id);
  }
  LearnGuests(extensions);
  if (extensions.failed_primary) primary_wait.OnNews(*extensions.failed_primary);
  for (const Extensions::Forgotten& f : extensions.forgotten) {
    // The rest of its time is sent in whole seconds, rounded up.
    const Millis until_ms = now + static_cast<Millis>(std::min<uint64_t>(f.ttl_s, 86400)) * 1000;
    const Millis forgotten_ms = until_ms - options.forget_ms;
    if (const auto guest = guests.find(f.id); guest != guests.end() && guest->second.added_ms <= forgotten_ms) {
      WantSave();
      guests.erase(guest);
      forgotten[f.id] = until_ms;
    }
    NodeView* node = nodes.Find(f.id);
    if (!node || node == &me() || node == sender || node->id == me().primary) continue;
    // A forgotten node joins again by itself, while the news of its removal is still spreading.
    if (options.has_shape && (node->slot_count > 0 || !node->is(kPfail | kFail))) continue;
    // An operator has invited it again since.
    if (auto it = met.find(f.id); it != met.end() && it->second > forgotten_ms) continue;
    Say(Severity::kNotice,
        "Node {} was removed from the cluster by an operator (reported by {}); forgetting it for {} s", NodeName(*node),
        NodeName(*sender), f.ttl_s);
    Forget(node, until_ms);
  }
}

}  // namespace tessera::cluster
