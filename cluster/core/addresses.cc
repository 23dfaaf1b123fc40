// Where nodes are, and whom to believe about it.
//
// Redis believes whoever sends an id. Here a node that turns up under another address is believed
// - if it proves that it knows the cluster's secret, when it has proven so before ("holder"), or
// - if it is of another make (Redis) or new: when somebody answers by that id at the address we dial, and knows of
//   itself no less than we do;
// and in either case only if nobody answers by that id at the old address any more: of a node and a copy of its disk
// the one that is there stays (clones.cc). The process at a node's known address needs no proof, because its
// secret's file may be lost, or a Redis may have taken over its data. A connection from that address needs none either,
// until the node has proven itself to this process once.
//
// A secret is drawn at the first start and kept beside nodes.conf. It is told to Tessera nodes only, on links this node
// dialled itself to the address of a member, as long as that member has not shown that it has it; of two secrets the
// older one wins. Who wants to know whether a peer has it sends a nonce (challenge) and gets a code (proof) over nonce,
// both ids, both ends of the connection and the address the prover announces. The ends are in it so that a stranger in
// between cannot pass off a proof as his own. Behind an address translation they differ: such nodes are treated as
// those of another make. So no stranger gets an id by claiming it from elsewhere. As in Redis he does by taking the
// address of a node that is down along with its id; and the bus is not encrypted. guests.cc decides who may join.
//
// CLUSTER RESET draws a new secret, so that the old one is never told to another cluster. A soft reset keeps the id,
// and the old cluster may still know that id as a holder. So the node keeps the old secret for proofs alone. It adopts
// that secret again when it meets the old cluster, and drops it when it joins another one.
//
// A node that nobody finds at its address is looked for: where its host name leads now, where others reach it (gossip),
// and at the seeds. Whoever might be found there is asked by a probe: a link that is adopted if the right node answers.
// A node that had the same IP address as this one is also looked for at this one's new address, under its own bus port.
#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr Millis kOldPlaceAnswersMs = 1000;  // the time it has to answer when somebody claims its id elsewhere
constexpr Millis kProbeTimeoutMs = 3000;
constexpr int kMemberProbesAtOnce = 5;
constexpr Millis kMissingMs = 500;  // without a link for so long: search
constexpr Millis kSearchPeriodMs = 1000;
constexpr Millis kLongMissingMs = 60000;  // and after that more slowly
constexpr Millis kSlowSearchPeriodMs = 5000;
// Questions and proofs do not wait for the next usual ping: the first few go at once, the others at growing distances.
constexpr int kExtraPingsAtOnce = 5;
constexpr Millis kAskAgainMs = 100;
constexpr Millis kAskAgainMaxMs = 5000;
constexpr int kFailedProofsMax = 7;
constexpr size_t kProbesMax = 64;
constexpr Millis kRenoteMs = 10000;

// Who proves it to whom, the two ends of the connection between them, and the address the prover announces, if any.
struct Statement {
  const NodeId& prover;
  const NodeId& verifier;
  std::string_view prover_ip, verifier_ip, announced_ip;
  uint16_t bus_port;
  std::string Text(std::string_view nonce) const {
    return fmt::format("{}{}{} {} {} {} {}", nonce, prover.view(), verifier.view(), prover_ip, verifier_ip,
                       announced_ip, bus_port);
  }
};

}  // namespace

// ---- the secret ----

std::string Core::SecretText() const { return impl_->keyring.Text(); }

uint64_t Core::SecretDigest(std::string_view text) const {
  // The prefix keeps a digest from serving as a proof.
  const std::string code = AuthenticationCode(impl_->keyring.secret(), "digest " + std::string(text));
  uint64_t digest = 0;
  std::memcpy(&digest, code.data(), sizeof digest);
  return digest;
}

bool Core::LoadSecret(std::string_view text) { return impl_->keyring.Parse(text); }

void Core::Impl::AdoptSecret(const Secret& other, const NodeView& from) {
  Say(Severity::kVerbose, "Node {} has an older cluster secret: adopting it", NodeName(from));
  keyring.Adopt(other);
  for (auto& [id, link] : links) link.extra_pings = 0;  // what did not fit may now
  unproven_links = true;
  AskForProofs();
  Emit(SaveSecret{});
}

// ---- challenge and proof ----

void Core::Impl::AddProof(Link& link, const NodeView* peer, Extensions& x) {
  if (!(link.abilities & kProvesItself)) return;
  const bool established = !link.inbound && !link.probe && peer && !InHandshake(*peer);
  if (!link.proven || (established && !keyring.IsUpToDate(peer->id))) {
    if (link.nonce.empty())
      for (size_t i = 0; i < kNonceBytes; ++i) link.nonce.push_back(static_cast<char>(rng()));
    x.challenge = link.nonce;
  }
  if (established) AddPasswordCodes(link, *peer, x);
  if (!link.owed.empty()) {
    const std::string& ip = options.announced.ip;
    const uint16_t bus_port = me().endpoint.bus_port;
    const Statement statement{me().id, link.owed_to, link.local_ip, link.peer_ip, ip, bus_port};
    const Secret key =
        link.proofs_sent++ % 2 == 0 ? keyring.SecretBeforeReset().value_or(keyring.secret()) : keyring.secret();
    x.proof = Extensions::Proof{AuthenticationCode(key, statement.Text(link.owed)), ip, bus_port};
    link.owed.clear();
  }
  if (established && !keyring.IsUpToDate(peer->id) && (link.proven || !SharesSecret(*peer)))
    x.secret = keyring.secret();
  AddProcess(link, peer, x);
}

void Core::Impl::LearnProof(Received& r, const Extensions& x) {
  Link& link = *r.link;
  const Header& h = r.header;
  link.abilities = h.abilities;
  link.local_ip = r.event.local_ip;
  link.peer_ip = r.event.peer_ip;
  if (x.challenge && x.challenge->size() == kNonceBytes) {
    link.owed = *x.challenge;
    link.owed_to = h.sender;
  }
  LearnProcess(r, x);
  NodeView* node = r.known;
  if (!node || node == &me()) return;
  const bool at_home = !link.inbound && !link.probe && link.node == node;
  if (at_home && !(h.abilities & kProvesItself)) node->proven = false;  // a Redis has taken over its place
  if (x.secret) keyring.OnOffer(node->id, *x.secret);
  if (!x.proof || link.nonce.empty()) return;

  const Statement statement{node->id, me().id, link.peer_ip, link.local_ip, x.proof->ip, x.proof->bus_port};
  const std::string text = statement.Text(link.nonce);
  auto fits = [&](const Secret& s) { return AuthenticationCode(s, text) == x.proof->code; };
  bool current = fits(keyring.secret());
  bool known = current || std::ranges::any_of(keyring.former(), fits);
  if (const std::optional<Secret> old = keyring.SecretBeforeReset(); old && known && at_home) {
    if (fits(*old)) {
      AdoptSecret(*old, *node);
    } else {
      keyring.DropSecretBeforeReset();
      Emit(SaveSecret{});
    }
    current = true;
  }
  if (!known && at_home) {
    if (const std::optional<Secret> offer = keyring.OlderOfferOf(node->id); offer && fits(*offer)) {
      AdoptSecret(*offer, *node);
      known = current = true;
    }
  }
  if (!known) {
    ++link.failed_proofs;
    if (at_home && link.failed_proofs > kFailedProofsMax) {  // its secret is lost: to be told anew
      node->proven = false;
      keyring.SetUpToDate(node->id, false);
      if (keyring.RemoveHolder(node->id)) Emit(SaveSecret{});
    }
    return;
  }
  link.nonce.clear();  // not before: with another for each ping, the answers to two under way would never fit
  link.proven = true;
  link.proven_at = Endpoint{.ip = x.proof->ip.empty() ? link.peer_ip : x.proof->ip, .bus_port = x.proof->bus_port};
  // The original may be unable to prove itself, behind an address translation.
  if (IsOtherProcess(link, *node)) return;
  if (current) keyring.SetUpToDate(node->id, true);
  // Its own calls may come from anywhere, and then prove nothing.
  if (!x.proof->ip.empty() && x.proof->ip != link.peer_ip) return;
  node->proven = true;
  if (keyring.AddHolder(node->id)) Emit(SaveSecret{.soon = false});
}

bool Core::Impl::ProofsExchanged(const Link& link) const {
  return link.owed.empty() && link.proven && keyring.IsUpToDate(link.node->id);
}

// A link we dialled, on which something is to be proven by either side.
bool Core::Impl::HasToProve(const Link& link) const {
  if (link.inbound || link.probe || !link.open || !link.node || InHandshake(*link.node)) return false;
  return (link.abilities & kProvesItself) && !ProofsExchanged(link);
}

bool Core::Impl::TimeToAsk(const Link& link) const {
  if (link.extra_pings < kExtraPingsAtOnce) return true;
  const int doublings = std::min(link.extra_pings - kExtraPingsAtOnce, 10);
  return now - link.last_ping_ms >= std::min(kAskAgainMs << doublings, kAskAgainMaxMs);
}

void Core::Impl::AskForProofs() {
  if (!unproven_links) return;
  unproven_links = false;
  for (auto& [id, link] : links) {
    if (!HasToProve(link)) continue;
    unproven_links = true;
    // The pong that is waited for brings the next question by itself.
    if (link.node->ping_sent_ms != 0 || !TimeToAsk(link)) continue;
    ++link.extra_pings;
    SendPing(id, MessageType::kPing);
  }
}

// Whether what comes by this link is the word of the node it names (r.known).
bool Core::Impl::Trusts(const Received& r) const {
  return r.link->inbound ? HasCredentials(r) && ComesFromOriginal(r) : r.link->node == r.known;
}

// For an inbound link. A clone of the node has them too.
bool Core::Impl::HasCredentials(const Received& r) const {
  const NodeView& node = *r.known;
  if (r.link->proven) return true;
  if (node.proven) return false;
  const Endpoint place = EndpointFrom(r);
  if (place.bus_port != node.endpoint.bus_port) return false;
  // What a header says of its origin is easily said: not enough for a node that could prove itself.
  if (SharesSecret(node)) return place.ip == node.endpoint.ip && r.event.peer_ip == node.endpoint.ip;
  return place.ip == node.endpoint.ip || (!node.other_ip.empty() && place.ip == node.other_ip);
}

// ---- claims ----

void Core::Impl::OnClaim(const Received& r) {
  NodeView* node = r.known;
  const Link& link = *r.link;
  if (link.original != 0 && !r.sender) return;
  AskOriginal(r);
  const Endpoint place = EndpointFrom(r);
  if (SamePlace(place, node->endpoint)) {
    // The link to the previous process may be dead without having closed.
    if (IsOtherProcess(link, *node) && HasCredentials(r)) return Claim(node, node->endpoint);
    // Client ports are not what makes a place.
    if (r.sender && (place.port != node->endpoint.port || place.tls_port != node->endpoint.tls_port)) {
      node->endpoint.port = place.port;
      node->endpoint.tls_port = place.tls_port;
      map_changed = true;
      WantSave();
    }
    return;
  }
  if (link.proven) {
    if (SamePlace(link.proven_at, place)) return Claim(node, place);
    r.link->proven = false;  // it announces another address than it proved: to be proven anew
    return;
  }
  if (!SharesSecret(*node)) {
    Probe(node, place, false);
    return;
  }
  if (!(link.abilities & kProvesItself) || link.failed_proofs)
    RefuseClaim(node, place, "it does not know the cluster's secret");
}

void Core::Impl::RefuseClaim(NodeView* node, const Endpoint& place, std::string_view why, std::string_view advice) {
  if (now - node->refusal_noted_ms < kRenoteMs) return;
  node->refusal_noted_ms = now;
  Say(Severity::kWarning, "A server at {}:{} claims to be node {}: rejected, because {}. {}", place.ip, place.bus_port,
      NodeName(*node), why, advice);
}

// A missing link alone is no evidence: this node may just have started.
bool Core::Impl::HasLeftItsAddress(const NodeView& node) const {
  if (!node.outbound_connected)
    return node.gone || node.endpoint.ip.empty() || (node.lost_since_ms && now - node.lost_since_ms >= kMissingMs);
  if (!node.claim || node.claim_answered_ms) return false;
  const Millis unanswered_ms = node.ping_sent_ms ? std::max(node.ping_sent_ms, node.data_received_ms) : now;
  return now - std::min(node.claim_ms, unanswered_ms) >= kOldPlaceAnswersMs;
}

void Core::Impl::Claim(NodeView* node, const Endpoint& place) {
  if (!node->outbound_connected) {
    if (HasLeftItsAddress(*node)) return MoveTo(node, place);
    // The first tick may still be to come.
    if (!node->lost_since_ms) node->lost_since_ms = now;
    if (!node->outbound) OpenLinkTo(node);
  }
  if (node->claim && SamePlace(*node->claim, place)) return;
  node->claim = place;
  node->claim_ms = now;
  node->claim_answered_ms = 0;
  if (node->outbound_connected) SendPing(node->outbound, MessageType::kPing);
}

void Core::Impl::SettleClaims() {
  for (NodeView* each : nodes.all()) {
    NodeView& node = *each;
    if (node.claim_ms == 0 || !node.claim) continue;
    const Endpoint place = *node.claim;
    if (HasLeftItsAddress(node)) {
      if (node.outbound_connected) CloseLinkById(node.outbound);  // also if the address stays
      MoveTo(&node, place);
    } else if (node.claim_answered_ms) {
      RefuseClaim(&node, place, "the node answers at the address known here");
      node.claim.reset();
    }
  }
}

void Core::Impl::MoveTo(NodeView* node, Endpoint to) {
  node->claim.reset();
  node->other_ip.clear();
  to.hostname = node->endpoint.hostname;
  to.client = node->endpoint.client;
  if (to == node->endpoint && !node->is(kNoAddress)) return;
  if (node->outbound) CloseLinkById(node->outbound);
  node->endpoint = std::move(to);
  node->flags &= ~kNoAddress;
  node->process = 0;
  WithdrawRejections(*node);
  state_check_wanted = map_changed = true;
  WantSave();
  Say(Severity::kNotice, "Address of node {} is now {}:{}; connecting to it there", node->id.view(), node->endpoint.ip,
      MainPort(node->endpoint));
}

// A node that starts with an empty volume has a new id and no slots. A member of another cluster that was given the
// address is no such sign: the missing node may come back elsewhere with all its files.
void Core::Impl::NoticeNewcomerInPlaceOf(NodeView* node, const Received& r) {
  if (r.known || r.header.slots.any() || !r.header.primary.empty() || node->volume_lost) return;
  Say(Severity::kWarning, "A new, empty node answers in the place of {}, which has probably lost its volume",
      NodeName(*node));
  node->volume_lost = true;
  WantSave();
}

// ---- probes ----

// False = no need: one is under way, or nobody could be there.
bool Core::Impl::Probe(NodeView* node, const Endpoint& target, bool by_name) {
  if (is_clone) return false;
  // The nodes that have not moved on yet still report each other there.
  if (!by_name && target.ip == given_up_ip) return false;
  if (!by_name && (target.ip.empty() || target.bus_port == 0 || SamePlace(target, me().endpoint))) return false;
  size_t recent = 0;
  for (const auto& [id, link] : probes) {
    if (now - link->created_ms > kProbeTimeoutMs) continue;
    if (by_name ? link->by_name && link->node == node : !link->by_name && SamePlace(link->target, target)) return false;
    if (++recent >= kProbesMax) return false;
  }
  const LinkId id = next_link++;
  Link& link = links[id];
  link.node = node;
  link.created_ms = now;
  link.probe = true;
  link.by_name = by_name;
  link.target = target;
  probes[id] = &link;
  Emit(OpenLink{id, node ? node->id : NodeId(), target.ip, target.bus_port, target.hostname, by_name});
  return true;
}

void Core::Impl::ReceiveOnProbe(Received& r) {
  if (r.header.type != MessageType::kPong) return;
  Link& link = *r.link;
  NodeView* node = r.known;
  if (!link.member.empty()) {
    const std::string name = link.member;
    Endpoint dialled = EndpointFrom(r);
    dialled.ip = link.target.ip;
    dialled.bus_port = link.target.bus_port;
    CloseLinkById(r.link_id);
    return Apply(group.OnProbeAnswered(name, r.header.sender, dialled));
  }
  if (link.by_name && link.node != nullptr) NoticeNewcomerInPlaceOf(link.node, r);
  if (!node || node == &me()) return CloseLinkById(r.link_id);
  Endpoint place = EndpointFrom(r);
  place.ip = r.event.peer_ip;
  place.bus_port = link.target.bus_port;
  // Another address of a node that is there.
  if (node->outbound_connected && !Suspected(*node) && SharesSecret(*node)) {
    if (!SamePlace(place, node->endpoint)) node->other_ip = place.ip;
    return CloseLinkById(r.link_id);
  }
  const bool can_prove = link.abilities & kProvesItself;
  if (can_prove && !link.proven && link.extra_pings < (SharesSecret(*node) ? 4 : 2)) {
    ++link.extra_pings;
    return SendPing(r.link_id, MessageType::kPing);
  }
  auto refuse = [&](std::string_view why) {
    RefuseClaim(node, place, why);
    CloseLinkById(r.link_id);
  };
  if (!link.proven && SharesSecret(*node)) {
    if (!SamePlace(place, node->endpoint)) return refuse("it does not know the cluster's secret");
    // At home, after all: the link of its own will see to it.
    return CloseLinkById(r.link_id);
  }
  if (link.proven && !SamePlace(link.proven_at, place)) {
    const Endpoint says = link.proven_at;
    CloseLinkById(r.link_id);
    if (!node->outbound_connected || !SamePlace(says, node->endpoint)) Probe(node, says, false);
    return;
  }
  // A replica tells its primary's epoch.
  const NodeView* speaks_for = r.header.primary.empty() ? node : nodes.Find(r.header.primary);
  if (!link.proven && speaks_for && r.header.config_epoch < speaks_for->config_epoch)
    return refuse("its config epoch is outdated");
  if (node->outbound_connected) {
    CloseLinkById(r.link_id);
    if (SamePlace(place, node->endpoint)) return;
    if (SharesSecret(*node)) return Claim(node, place);
    node->other_ip = place.ip;
    return;
  }
  // Found: the probe becomes the link to it.
  MoveTo(node, place);
  if (node->outbound) CloseLinkById(node->outbound);
  link.probe = link.by_name = false;
  probes.erase(r.link_id);
  link.node = node;
  node->outbound = r.link_id;
  node->outbound_connected = true;
  node->outbound_created_ms = now;
  node->ping_sent_ms = link.last_ping_ms;
  r.sender = node;
  LearnHeader(r);
  ReceiveGossipMessage(r);
}

void Core::Impl::EndOldProbes() {
  std::vector<LinkId> expired;
  for (const auto& [id, link] : probes) {
    // A group cannot form without its probes, which take five round trips with TLS. On a starved machine the old probe
    // may still succeed while a new one is under way.
    const Millis limit = link->member.empty() ? kProbeTimeoutMs : kProbeTimeoutMs * kMemberProbesAtOnce;
    if (now - link->created_ms > limit) expired.push_back(id);
  }
  for (LinkId id : expired) CloseLinkById(id);
}

void Core::Impl::TickAddresses() {
  SettleClaims();
  EndOldProbes();
  AskForProofs();

  bool missing = false, lately = false;
  for (NodeView* each : nodes.all()) {
    NodeView& node = *each;
    if (&node == &me() || InHandshake(node)) continue;
    if (node.outbound_connected) {
      node.lost_since_ms = 0;
      continue;
    }
    if (!node.lost_since_ms) node.lost_since_ms = now;
    const Millis lost_ms = now - node.lost_since_ms;
    if (lost_ms < kMissingMs) continue;
    missing = true;
    lately |= lost_ms < kLongMissingMs;
    if (now < node.next_probe_ms) continue;
    // On another port, this process may be a clone, which must not reach the others before the original does.
    const bool was_neighbour = !has_new_bus_port && former_ips.contains(node.endpoint.ip);
    if (node.endpoint.hostname.empty() && !was_neighbour) continue;
    node.next_probe_ms = now + (lost_ms < kLongMissingMs ? kSearchPeriodMs : kSlowSearchPeriodMs);
    if (was_neighbour) Probe(&node, Endpoint{.ip = me().endpoint.ip, .bus_port = node.endpoint.bus_port}, false);
    if (node.endpoint.hostname.empty()) continue;
    Endpoint target = node.endpoint;
    if (target.bus_port == 0) target.bus_port = me().endpoint.bus_port;
    Probe(&node, target, true);
  }
  if (!missing || !options.has_seeds || now < next_seeds_ms) return;
  next_seeds_ms = now + (lately ? kSearchPeriodMs : kSlowSearchPeriodMs);
  Emit(AskSeeds{});
}

void Core::Impl::OnSeeds(const SeedsResolved& seeds) {
  for (const Endpoint& address : seeds.addresses) {
    const bool linked = std::ranges::any_of(nodes.by_id(), [&](const auto& entry) {
      const NodeView& node = entry.second;
      return node.outbound_connected && address.bus_port == node.endpoint.bus_port &&
             (address.ip == node.endpoint.ip || address.ip == node.other_ip);
    });
    if (!linked) Probe(nullptr, address, false);
  }
}

void Core::Impl::OnOwnAddress(const OwnAddress& event) {
  if (!options.announced.ip.empty() || event.ip.empty()) return;
  own_address_guessed = event.guessed;
  const bool was_provisional = !saved_ip.empty();
  saved_ip = !event.provisional ? std::string() : was_provisional ? saved_ip : me().endpoint.ip;
  if (was_provisional) WantSave();
  if (event.ip == me().endpoint.ip) return;
  given_up_ip = was_provisional ? me().endpoint.ip : std::string();
  for (NodeView* node : nodes.all()) {
    if (node == &me() || node->endpoint.ip != me().endpoint.ip) continue;
    // Connections to an address that is gone stall without closing.
    if (node->outbound) CloseLinkById(node->outbound);
    if (!was_provisional) continue;
    // The other nodes of this machine still answer at a provisional address, so no search would move them.
    Endpoint moved = node->endpoint;
    moved.ip = event.ip;
    MoveTo(node, std::move(moved));
  }
  SetOwnIp(event.ip);
  map_changed = true;
  WantSave();
  Say(Severity::kNotice, "This node's address is now {}", event.ip);
}

void Core::Impl::SetOwnIp(const std::string& ip) {
  if (ip == options.announced.ip) saved_ip.clear();
  if (!me().endpoint.ip.empty()) former_ips.insert(me().endpoint.ip);
  former_ips.erase(ip);
  me().endpoint.ip = ip;
}

}  // namespace tessera::cluster
