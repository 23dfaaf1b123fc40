// The admission of nodes to a cluster that has a password.
//
// A Tessera node answers the challenge of the member that it meets with a code for each of its passwords. Only the node
// that has dialled sends codes, so a stranger who connects gets nothing to test guesses against.
//
// Redis and Valkey can prove nothing, and `redis-cli --cluster add-node` sends no command to a member. Such a node
// becomes a guest. CLUSTER NODES lists it and its pings are answered, which is all that those tools need. It is not in
// the node table, so no part of the server connects to it or acts on its messages. It becomes a member when a client
// names it in a command, or when it logs in as a replica.
//
// Members trust the nodes that members introduce. So a cluster is as open as its most open member.
#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr size_t kGuestsMax = 64;
// A node of a large cluster pings each of the others rarely.
constexpr Millis kGuestListedMs = 60'000;
// Between the ADDSLOTS and the MEETs of `redis-cli --cluster create`, also with many nodes and slow links.
constexpr Millis kCreationMs = 60'000;

std::string PasswordCode(const Secret& key, std::string_view nonce, const NodeId& prover, const NodeId& verifier) {
  return AuthenticationCode(key, fmt::format("password {}{}{}", nonce, prover.view(), verifier.view()));
}

}  // namespace

// ---- who needs a proof ----

void Core::SetPasswords(Passwords passwords) { impl_->passwords = std::move(passwords); }

// The first node of `redis-cli --cluster create` gets slots, is met by all others, and gets no command that names them.
// An idle node must not be open: it could prove the password to a cluster, and then introduce whom it has let in.
bool Core::Impl::IsCreatingCluster() const {
  const bool is_in_use = replication.keys != Keys::kNone || assigned.all();
  return first_slots_ms && now - *first_slots_ms <= kCreationMs && !is_in_use;
}

bool Core::Impl::LetsAnyNodeJoin() const {
  const auto is_of_other_vendor = [this](const NodeView* node) {
    return node != &me() && node->data_received_ms != 0 && node->abilities == 0 && !node->is(kFail | kNoAddress);
  };
  // The links of a group begin with a proof of their own.
  return !passwords.are_needed || options.in_group() || IsCreatingCluster() ||
         std::ranges::any_of(nodes.all(), is_of_other_vendor);
}

// ---- the proof ----

void Core::Impl::AddPasswordCodes(const Link& link, const NodeView& peer, Extensions& x) const {
  if (peer.called || link.owed.empty()) return;
  for (const Secret& key : passwords.keys) x.password_codes += PasswordCode(key, link.owed, me().id, peer.id);
}

bool Core::Impl::ProvesPassword(const Received& r) const {
  const std::string& codes = std::get<GossipBody>(r.message.body).extensions.password_codes;
  if (codes.size() > Passwords::kKeysMax * kCodeBytes || r.link->nonce.empty()) return false;
  return std::ranges::any_of(passwords.keys, [&](const Secret& key) {
    return codes.contains(PasswordCode(key, r.link->nonce, r.header.sender, me().id));
  });
}

// For a CLUSTER MEET with a known node, which may have forgotten this one. The link of the handshake ends too early for
// a proof.
void Core::Impl::MeetAgain(NodeView* node) {
  if (passwords.keys.empty() || node->inbound != 0) return;
  node->called = false;
  node->is_owed_meet = !node->outbound_connected;
  if (node->is_owed_meet) return;
  links.at(node->outbound).extra_pings = 0;
  SendPing(node->outbound, MessageType::kMeet);
}

// For a ping or a MEET of an unknown node.
bool Core::Impl::LetsSenderJoin(const Received& r) {
  const bool meets = r.header.type == MessageType::kMeet && !options.ignores_meet;
  r.link->has_met |= meets;
  if (!(meets && LetsAnyNodeJoin()) && !(r.link->has_met && ProvesPassword(r))) {
    NoteGuest(r, meets);
    return false;
  }
  r.link->has_met = false;
  return true;
}

// ---- the list ----

void Core::Impl::NoteGuest(const Received& r, bool meets) {
  const NodeId& id = r.header.sender;
  const Endpoint endpoint = EndpointFrom(r);
  // The proof of a Tessera node follows its MEET.
  const bool is_unproven = r.header.abilities == 0 ? meets : !meets && r.link->has_met && !IsForgotten(id);
  if (is_unproven) AddGuest(id);
  const bool was_listed = FindListedGuest(id) != nullptr;
  Guest* guest = ListGuest(id, endpoint);
  if (guest == nullptr) return;
  guest->source_ip = r.event.peer_ip;
  guest->heard_ms = now;
  if (!links.contains(guest->link)) guest->link = r.link_id;  // a second one may only serve a handshake
  if (!was_listed) {
    Say(Severity::kWarning,
        "Node {} at {}:{} asks to join, but has not proven a password. If it belongs here, run CLUSTER MEET with its "
        "address, give it slots, or let it log in as a replica",
        id.view(), endpoint.ip, MainPort(endpoint));
    BroadcastPong(PongTo::kEverybody);
  }
  // Redis ignores the gossip in the pong that ends its handshake, so it gets a further one.
  if (!std::exchange(r.link->is_guests, true) && meets) SendPing(r.link_id, MessageType::kPong);
  // A node that was added through a guest sends the members no MEET. It is listed when its pings arrive.
  for (const GossipEntry& entry : std::get<GossipBody>(r.message.body).entries) {
    const bool is_reachable = !entry.id.empty() && (entry.flags & (kNoAddress | kHandshake | kFail | kPfail)) == 0;
    if (is_reachable && !IsForgotten(entry.id) && guests.size() < kGuestsMax) AddGuest(entry.id);
  }
}

// A guest sends MEET only once, so it is remembered while it is down, until its room is needed.
void Core::Impl::AddGuest(const NodeId& id) {
  if (guests.contains(id) || nodes.Find(id) != nullptr) return;
  if (guests.size() >= kGuestsMax) {
    const auto oldest =
        std::ranges::min_element(guests, {}, [](const auto& entry) { return entry.second.reported_ms; });
    if (IsListed(oldest->second)) return;
    guests.erase(oldest);
  }
  guests.emplace(id, Guest{.added_ms = InvitationMs(id)});
  WantSave();
}

// Tools connect to every listed node, so one that has stopped must go at once. Reports count while its link is open,
// because Redis does not ping a node of which gossip has fresh news.
bool Core::Impl::IsListed(const Guest& guest) const {
  if (guest.link == 0) return guest.reported_ms != 0 && now - guest.reported_ms <= options.node_timeout_ms;
  return links.contains(guest.link) && now - guest.reported_ms <= kGuestListedMs + options.node_timeout_ms;
}

const Guest* Core::Impl::FindListedGuest(const NodeId& id) const {
  const auto found = guests.find(id);
  return found != guests.end() && IsListed(found->second) ? &found->second : nullptr;
}

// Null if `id` is no guest, or is listed at another address.
Guest* Core::Impl::ListGuest(const NodeId& id, const Endpoint& endpoint) {
  const auto found = guests.find(id);
  if (found == guests.end() || !IsNumericAddress(endpoint.ip)) return nullptr;
  Guest& guest = found->second;
  if (IsListed(guest) && !SamePlace(guest.endpoint, endpoint)) return nullptr;
  guest.endpoint = endpoint;
  guest.reported_ms = now;
  return &guest;
}

// A guest that only members report would stay listed for ever.
std::vector<Extensions::Guest> Core::Impl::GuestsToReport() const {
  std::vector<Extensions::Guest> reported;
  for (const auto& [id, guest] : guests)
    if (links.contains(guest.link) && now - guest.heard_ms <= kGuestListedMs) reported.push_back({id, guest.endpoint});
  return reported;
}

// The guests of another vendor must know each other, because one may become the other's replica.
void Core::Impl::AddGuestsToGossip(GossipBody& body) const {
  for (const auto& [id, guest] : guests) {
    if (!IsListed(guest)) continue;
    const Endpoint& e = guest.endpoint;
    body.entries.push_back({.id = id,
                            .ip = e.ip,
                            .port = MainPort(e),
                            .pport = options.tls_cluster ? e.port : e.tls_port,
                            .bus_port = e.bus_port,
                            .flags = kPrimary});
  }
}

void Core::Impl::LearnGuests(const Extensions& extensions) {
  for (const auto& [id, endpoint] : extensions.guests) {
    if (!IsForgotten(id)) AddGuest(id);
    ListGuest(id, endpoint);
  }
}

// ---- a guest becomes a member ----

void Core::Impl::AdmitGuest(NodeId id, std::string_view why) {
  const Endpoint endpoint = guests.at(id).endpoint;
  NodeView* node = AddNode(id, kPrimary);
  node->endpoint = endpoint;
  NoteInvitation(id);
  Say(Severity::kNotice, "Node {} is a member now: {}", NodeName(*node), why);
  OpenLinkTo(node);
  WantSave();
  BroadcastPong(PongTo::kEverybody, {node});
}

NodeView* Core::Impl::FindNamed(std::string_view id) {
  if (NodeId::IsValid(id) && FindListedGuest(NodeId(id)) != nullptr) AdmitGuest(NodeId(id), "a client has named it");
  return nodes.FindByText(id);
}

const NodeView* Core::FindNamed(Millis now, std::string_view id, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  return impl_->FindNamed(id);
}

size_t Core::CountListedGuests() const {
  const auto is_listed = [this](const auto& entry) { return impl_->IsListed(entry.second); };
  return static_cast<size_t>(std::ranges::count_if(impl_->guests, is_listed));
}

// A guest can announce any address, so the one that it connects from counts.
void Core::OnReplicaLogin(Millis now, std::string_view source_ip, uint16_t port, Effects& effects) {
  Impl::Turn turn(*impl_, now, effects);
  const auto has_port = [port](const Endpoint& e) { return port != 0 && (e.port == port || e.tls_port == port); };
  const auto guest = std::ranges::find_if(impl_->guests, [&](const auto& entry) {
    return impl_->IsListed(entry.second) && entry.second.source_ip == source_ip && has_port(entry.second.endpoint);
  });
  const auto is_there = [&](const NodeView* node) {
    return node->endpoint.ip == source_ip && has_port(node->endpoint) && !node->is(kNoAddress | kFail);
  };
  if (guest != impl_->guests.end() && std::ranges::none_of(all_nodes(), is_there))
    impl_->AdmitGuest(guest->first, "it has logged in as a replica");
}

}  // namespace tessera::cluster
