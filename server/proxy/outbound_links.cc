#include "server/proxy/outbound_links.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "protocol/error_kind.h"
#include "protocol/request_writer.h"
#include "server/base/random.h"
#include "server/cluster/forwarding.h"
#include "server/cluster/peer_request.h"
#include "server/config/config.h"
#include "server/config/wait_limit.h"
#include "server/metrics/info.h"
#include "server/net/peer_client.h"
#include "server/proxy/inbound_links.h"
#include "server/records/log.h"
#include "server/records/stats.h"

namespace tessera::proxy {
namespace {

constexpr int64_t kHandshakeTimeoutMs = 5000;
// After so many refusals, requests fail at once, and the link is tried less often.
constexpr int kRefusalsMax = 10;
constexpr int64_t kSlowRetryMs = 1000;

}  // namespace

void OutboundLinks::ReadSlots() {
  routing_version_ = services_.cluster->routing_version();
  const cluster::Core& core = services_.cluster->core();
  for (const auto& [id, node] : core.nodes()) {
    if (node.is(cluster::kHandshake) || links_.contains(id)) continue;
    OutboundLink& link = *(links_[id] = std::make_shared<OutboundLink>());
    link.id = id;
    link.address = id.str();
    link.route_share = RandomSeed();
    link.is_local = node.is(cluster::kMyself);
    link.down_since_ms = loop_.now().mono_ms();
    all_are_up_ = false;
  }
  for (const auto& [id, link] : links_) {
    const cluster::NodeView* node = core.Find(id.view());
    if (node != nullptr) link->shard = node->shard_id;
    const cluster::SlotSet changed = node != nullptr ? node->slots ^ link->slots : link->slots;
    if (changed.none()) continue;
    ++version_;
    link->slots ^= changed;
    link->first_slot = link->slots.none() ? -1 : static_cast<int>(link->slots._Find_first());
    for (size_t slot = changed._Find_first(); slot < changed.size(); slot = changed._Find_next(slot))
      if (link->slots[slot] || owners_[slot] == link.get()) owners_[slot] = link->slots[slot] ? link.get() : nullptr;
  }
}

OutboundLink* OutboundLinks::Find(std::string_view id) const {
  const auto found = cluster::NodeId::IsValid(id) ? links_.find(cluster::NodeId(id)) : links_.end();
  return found == links_.end() ? nullptr : found->second.get();
}

int OutboundLinks::AnySlot(uint64_t choice) const {
  std::vector<int> slots;
  for (const auto& [id, link] : links_) {
    if (!link->owns_slots() || !link->is_up()) continue;
    if (link->is_local) return link->first_slot;
    slots.push_back(link->first_slot);
  }
  return slots.empty() ? 0 : slots[choice % slots.size()];
}

bool OutboundLinks::HasUnreachableShard() const {
  return std::ranges::any_of(links_,
                             [](const auto& link) { return link.second->owns_slots() && !link.second->is_up(); });
}

bool OutboundLinks::IsGivenUp(const OutboundLink* link) const {
  const int64_t long_ago_ms = loop_.now().mono_ms() - services_.config.proxy_timeout_ms;
  if (cluster_down_since_ms_ != 0 && cluster_down_since_ms_ < long_ago_ms && !services_.cluster->core().ok())
    return true;
  return link != nullptr && !link->is_up() && (link->down_since_ms < long_ago_ms || link->refusals >= kRefusalsMax);
}

bool OutboundLinks::HasMigrationStalled(int64_t& since_ms) const {
  const config::Config& config = services_.config;
  const int64_t now_ms = loop_.now().mono_ms();
  if (since_ms == 0) since_ms = now_ms;
  return now_ms - std::max(since_ms, keys_moved_ms_) >=
         std::max<int64_t>(config.proxy_timeout_ms, WaitLimitMs(config.cluster_node_timeout));
}

bool OutboundLinks::is_idle() const {
  const cluster::Core& core = services_.cluster->core();
  return all_are_up_ && core.ok() && cluster_down_since_ms_ == 0 && core.nodes().size() == links_.size();
}

void OutboundLinks::Cron() {
  const cluster::Core& core = services_.cluster->core();
  const int64_t now_ms = loop_.now().mono_ms();
  if (core.ok() || cluster_down_since_ms_ == 0) cluster_down_since_ms_ = core.ok() ? 0 : now_ms;
  if (core.nodes().size() != links_.size()) {
    ReadSlots();
  } else {
    Refresh();
  }
  services_.stats.proxy_unreachable_shards = 0;
  all_are_up_ = true;
  for (auto next = links_.begin(); next != links_.end();) {
    const std::shared_ptr<OutboundLink> link = (next++)->second;
    const cluster::NodeView* node = core.Find(link->id.view());
    if (node != nullptr) link->shard = node->shard_id;
    if (node == nullptr) {
      ReadSlots();
      Close(*link, "it has left the cluster");
      links_.erase(link->id);
    } else if (node->is(cluster::kPfail | cluster::kFail | cluster::kNoAddress)) {
      Close(*link, "it has failed");
    } else if (!link->is_up() && link->handshake == nullptr && now_ms >= link->next_attempt_ms) {
      Connect(*link, *node);
    }
    services_.stats.proxy_unreachable_shards += link->owns_slots() && !link->is_up();
    all_are_up_ &= link->is_up();
  }
}

void OutboundLinks::Connect(OutboundLink& link, const cluster::NodeView& node) {
  const PeerAddress address = ClientPortOf(node.endpoint, services_.config);
  link.address = fmt::format("{}:{}", address.host, address.port);
  if (link.is_local) {
    OpenChannel(link);
    Channel::Join(*link.channel, inbound_.Add(link.id));
    local_ = link.channel;
    return OnConnected(link, RunId());
  }
  link.handshake =
      services_.peers.Connect(address, {.timeout_ms = kHandshakeTimeoutMs},
                              {.closed = [this, &link](const std::string& reason) { OnFailure(link, reason); }});
  link.handshake->SetStallTimeout(kHandshakeTimeoutMs);
  // If the login is needed and fails, the next reply shows that.
  if (const std::string login = services_.peers.LoginCommand(); !login.empty()) {
    link.handshake->Send(login);
    link.handshake->Await(1, [](protocol::Reply&) {});
  }
  link.handshake->Send(protocol::EncodeCommand({"CLUSTER", "FORWARD"}));
  link.handshake->Await(1, [this, &link](protocol::Reply& reply) {
    if (!reply.IsError()) return Prove(link, reply.text);
    const bool is_old = IsErrorOf(reply.text, ErrorKind::kUnknownCommand, ErrorKind::kUnknownSubcommand);
    OnFailure(link, is_old ? std::string(OutboundLink::kTooOld) : "it refuses masteruser and masterauth: " + reply.text,
              true);
  });
}

void OutboundLinks::Prove(OutboundLink& link, const std::string& challenge) {
  const cluster::Core& core = services_.cluster->core();
  link.handshake->Send(protocol::EncodeCommand({"CLUSTER", "FORWARD", kForwardingVersion, core.self().view(),
                                                ForwardingProof(core, core.self().view(), link.id.view(), challenge)}));
  link.handshake->Await(1, [this, &link](protocol::Reply& reply) {
    // New members learn of each other and of the secret within moments, so this is no lasting refusal.
    if (reply.IsError()) return OnFailure(link, reply.text);
    OpenChannel(link);
    const std::shared_ptr<Channel> channel = link.channel;
    channel->UseSocket(std::exchange(link.handshake, nullptr)->Release(), LinkTimeoutMs(services_.config));
    if (link.is_up()) OnConnected(link, reply.text);
  });
}

void OutboundLinks::OpenChannel(OutboundLink& link) {
  const auto closed = [this, &link](const std::string& reason) {
    if (!loop_.stopped()) log::Notice("proxy-port lost its link to {}: {}", link.address, reason);
    link.channel.reset();
    all_are_up_ = false;
    link.down_since_ms = loop_.now().mono_ms();
    link.failure = reason;
  };
  link.channel = std::make_shared<Channel>(loop_, Channel::Events{.has_output = events_.wake, .closed = closed});
}

void OutboundLinks::OnConnected(OutboundLink& link, const std::string& run_id) {
  link.refusals = 0;
  link.silence = {};
  const bool was_cut_off = std::exchange(link.run_id, run_id) == run_id;
  if (!was_cut_off) link.peer = {};
  events_.up(link, was_cut_off);
}

void OutboundLinks::OnFailure(OutboundLink& link, const std::string& reason, bool is_refusal) {
  link.failure = reason;
  link.refusals = is_refusal ? link.refusals + 1 : 0;
  if (link.refusals == kRefusalsMax) log::Warning("proxy-port cannot forward to {}: {}", link.address, reason);
  if (link.refusals >= kRefusalsMax) link.next_attempt_ms = loop_.now().mono_ms() + kSlowRetryMs;
  link.handshake.reset();
}

void OutboundLinks::Close(OutboundLink& link, const std::string& reason) {
  if (link.is_up()) {
    link.channel->Fail(reason);
  } else {
    OnFailure(link, reason);
  }
}

void OutboundLinks::CloseAll() {
  for (const auto& [id, link] : links_) Close(*link, "this node has closed its proxy-port");
}

void OutboundLinks::Flush() {
  for (const auto& [id, link] : links_)
    if (link->is_up()) link->channel->Flush();
}

void OutboundLinks::FlushLocal() {
  if (const auto channel = local_.lock()) channel->Flush();
}

bool OutboundLinks::has_work() const {
  return std::ranges::any_of(
      links_, [](const auto& link) { return link.second->is_up() && link.second->channel->has_output(); });
}

}  // namespace tessera::proxy
