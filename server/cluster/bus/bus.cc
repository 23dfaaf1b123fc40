#include "server/cluster/bus/bus.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "cluster/bus/message.h"
#include "protocol/output_buffer.h"
#include "server/base/clock.h"
#include "server/base/reused_buffer.h"
#include "server/net/event_loop.h"
#include "server/net/tls.h"
#include "server/records/log.h"

namespace tessera {

namespace {

// Longest message of somebody unknown: a ping that tells of ten thousand nodes.
constexpr uint32_t kStrangersMessageMax = 1u << 20;
constexpr size_t kLargeMessageBytes = 64 << 10;
constexpr int kBetweenReplacementsMs = 200, kGraceMs = 10'000;
constexpr int64_t kRefusalLogPeriodUs = 10'000'000;
constexpr int64_t kRefusalLifetimeUs = 10'000'000;  // longer than the pause between two attempts

}  // namespace

Error ClusterBus::Listen(const std::vector<std::string>& addresses, uint16_t port, int backlog,
                         uint32_t firewall_mark) {
  const Error error = TcpAcceptor::Listen(
      reactor_, addresses, port, backlog, [this](int fd, const std::string& ip, uint16_t) { Accept(fd, ip); },
      acceptors_, firewall_mark);
  if (error) {
    acceptors_.clear();
    return fmt::format("Could not listen for the cluster bus: {}", error.text());
  }
  if (acceptors_.empty())
    return fmt::format("Could not listen for the cluster bus on port {}: no address available", port);
  return {};
}

TcpLink::Events ClusterBus::EventsOf(cluster::LinkId id) {
  return {.connected = [this, id] { OnConnected(id); },
          .received = [this, id](std::string_view bytes) { Received(id, bytes); },
          .closed =
              [this, id](const std::string& reason) {
                log::Debug("Cluster bus link {:x} closed: {}", id, reason);
                if (const auto link = links_.find(id); link != links_.end()) NoteRefusal(link->second, reason);
                Lost(id, false);
              }};
}

void ClusterBus::LogRefusal(const std::string& ip, std::string_view why) {
  if (MonotonicUs() < next_refusal_log_us_) return;
  next_refusal_log_us_ = MonotonicUs() + kRefusalLogPeriodUs;
  log::Warning("Closing the bus link with {}: {}", ip, why);
}

void ClusterBus::Accept(int fd, const std::string& ip) {
  if (!accepts_(ip)) {
    close(fd);
    return LogRefusal(ip, "this node is in protected mode. Set a password, or protected-mode no");
  }
  if (!config_.tls_cluster && !config_.tls_cluster_mixed) return Begin(fd, std::make_shared<PlainStream>(fd));
  tls_.AnswerNode(reactor_, fd, [this, ip](const TlsHandshake::Outcome& outcome) {
    if (outcome.stream != nullptr) return Begin(outcome.fd, outcome.stream);
    if (!outcome.error.empty()) log::Warning("Error accepting cluster node connection from {}: {}", ip, outcome.error);
  });
}

void ClusterBus::Begin(int fd, std::shared_ptr<ByteStream> stream) {
  const cluster::LinkId id = ++next_inbound_;
  links_[id].tcp = TcpLink::Adopt(reactor_, fd, std::move(stream), EventsOf(id));
  ExpectHandshake(links_[id], GroupHandshake::Side::kListener);
  on_event_(cluster::LinkAccepted{id});
}

void ClusterBus::Open(const cluster::OpenLink& open, int timeout_ms, const std::string& source_address) {
  links_[open.link].dialled = Refusal{open.by_name ? open.hostname : open.ip, open.bus_port};
  links_[open.link].tcp = TcpLink::Connect(reactor_,
                                           {.host = open.by_name ? open.hostname : open.ip,
                                            .port = open.bus_port,
                                            .source_address = source_address,
                                            .timeout_ms = timeout_ms,
                                            .tls = config_.tls_cluster ? &tls_ : nullptr},
                                           EventsOf(open.link));
}

void ClusterBus::ExpectHandshake(Link& link, GroupHandshake::Side side) const {
  if (config_.in_group())
    link.handshake =
        std::make_unique<GroupHandshake>(side, config_.failover_group, config_.requirepass, config_.masterauth);
}

void ClusterBus::NoteRefusal(const Link& link, std::string_view closing_reason) {
  const bool tls_failed = config_.in_group() && closing_reason.starts_with("TLS handshake");
  if (!link.dialled || (link.handshake == nullptr && !tls_failed)) return;
  refusal_ = link.dialled;
  refusal_->time_us = MonotonicUs();
  refusal_->reason = tls_failed ? fmt::format("has another tls-cluster or certificate authority ({})", closing_reason)
                     : link.handshake->has_peers_greeting()
                         ? "has another failover-group name or another password"
                         : "is not in a failover group, or has another tls-cluster";
}

std::optional<ClusterBus::Refusal> ClusterBus::RecentRefusal() const {
  return refusal_ && MonotonicUs() - refusal_->time_us < kRefusalLifetimeUs ? refusal_ : std::nullopt;
}

void ClusterBus::OnConnected(cluster::LinkId id) {
  const auto it = links_.find(id);
  if (it == links_.end()) return;
  Link& link = it->second;
  ExpectHandshake(link, GroupHandshake::Side::kDialler);
  link.handshake != nullptr ? link.tcp->Send(link.handshake->Greeting()) : on_event_(cluster::LinkOpened{id});
}

bool ClusterBus::ContinueHandshake(cluster::LinkId id, std::string_view& input) {
  using Result = GroupHandshake::Result;
  Link& link = links_.at(id);
  std::string output;
  const Result result = link.handshake->Receive(input, output);
  if (result == Result::kNoGroup || result == Result::kWrongProof) {
    LogRefusal(link.tcp->peer_ip(), result == Result::kNoGroup ? "it is no member of a failover group"
                                              : "its failover-group or its password differs from this node's");
    NoteRefusal(link, {});
    link.tcp->Close();
    Lost(id, false);
    return false;
  }
  if (!output.empty()) link.tcp->Send(output);
  if (result == Result::kDone) {
    link.handshake.reset();
    if (refusal_ && link.dialled && link.dialled->host == refusal_->host && link.dialled->bus_port == refusal_->bus_port)
      refusal_.reset();
    if ((id & cluster::kInboundLinkBit) == 0) on_event_(cluster::LinkOpened{id});
  }
  return links_.contains(id);
}

void ClusterBus::Received(cluster::LinkId id, std::string_view bytes) {
  auto it = links_.find(id);
  if (it == links_.end()) return;
  const std::string peer_ip = it->second.tcp->peer_ip();
  const std::string local_ip = it->second.tcp->local_ip();
  // The buffer is taken out: the core may have the link closed in the middle.
  std::string pending = std::exchange(it->second.received, {});
  pending.append(bytes);
  std::string_view rest = pending;
  if (it->second.handshake != nullptr && !ContinueHandshake(id, rest)) return;
  while (it->second.handshake == nullptr && rest.size() >= cluster::kMessagePrefix) {
    const auto length = cluster::FramedLength(rest);
    if (!length || (*length > kStrangersMessageMax && !is_known_(id))) {
      log::Warning("A peer at {} does not use the cluster bus protocol; closing the link", peer_ip);
      it->second.tcp->Close();
      return Lost(id, false);
    }
    if (*length == 0 || rest.size() < *length) break;
    ++it->second.counts.received;
    ++received_messages_;
    if (const std::string_view message = rest.substr(0, *length); !IsDropped(message))
      on_event_(cluster::MessageReceived{id, message, peer_ip, local_ip});
    it = links_.find(id);
    if (it == links_.end()) return;
    rest.remove_prefix(*length);
  }
  Consume(pending, pending.size() - rest.size());
  it->second.tcp->CountKeptInput(pending.capacity() + pending.capacity() / 4);  // the allocator rounds up
  it->second.received = std::move(pending);
}

// Redis has no default limit, so a node that stops reading makes the others keep all published messages.
size_t ClusterBus::SendLimit(const Link& link) const {
  constexpr uint64_t kDefaultMin = 32 << 20, kDefaultMax = 256 << 20, kShareOfMemory = 8;
  if (config_.cluster_link_sendbuf_limit != 0) return config_.cluster_link_sendbuf_limit;
  const uint64_t memory = config_.maxmemory != 0 ? config_.maxmemory : config_.memory_limit;
  return std::clamp(memory / kShareOfMemory, kDefaultMin, kDefaultMax) + link.largest_message;
}

// Its memory counts once, until the last link has sent it.
struct ClusterBus::LargeMessage {
  cluster::SharedBytes bytes;
  protocol::ByteShare of_all_links, of_bus;
};

void ClusterBus::SendWithoutCopy(TcpLink& tcp, const cluster::SharedBytes& bytes) {
  using Reference = std::shared_ptr<LargeMessage>;
  Reference message = last_large_message_.lock();
  if (message == nullptr || message->bytes != bytes) {
    last_large_message_ = message = std::make_shared<LargeMessage>();
    message->bytes = bytes;
    message->of_all_links.CountIn(reactor_.loop().link_bytes());
    message->of_all_links.Set(AllocatedSize(bytes->capacity() + 1));
    message->of_bus.CountIn(large_message_bytes_);
    message->of_bus.Set(bytes->size());
  }
  const auto release = [](void* reference, const void*) { delete static_cast<Reference*>(reference); };
  protocol::OutputBuffer output;
  output.AppendKept(*bytes, {.release = release, .keeper = new Reference(std::move(message))});
  tcp.Send(output);
}

void ClusterBus::Send(cluster::LinkId id, const cluster::SharedBytes& bytes) {
  auto it = links_.find(id);
  if (it == links_.end() || it->second.handshake != nullptr || !it->second.tcp->open()) return;
  Link& link = it->second;
  TcpLink& tcp = *link.tcp;
  link.largest_message = std::max(bytes->size(), tcp.pending() == 0 ? 0 : link.largest_message);
  if (tcp.pending() + bytes->size() > SendLimit(link)) {
    log::Warning("Cluster bus link to {} holds {} unsent bytes, more than cluster-link-sendbuf-limit; closing it",
                 tcp.peer_ip(), tcp.pending());
    tcp.Close();
    reactor_.Post([this, id] { Lost(id, true); });
    return;
  }
  ++link.counts.sent;
  bytes->size() >= kLargeMessageBytes ? SendWithoutCopy(tcp, bytes) : tcp.Send(*bytes);
}

void ClusterBus::Close(cluster::LinkId id) {
  auto it = links_.find(id);
  if (it == links_.end()) return;
  it->second.tcp->Close();
  links_.erase(it);
}

void ClusterBus::Break(cluster::LinkId id) {
  const auto it = links_.find(id);
  if (it == links_.end()) return;
  it->second.tcp->Close();
  reactor_.Post([this, id] { Lost(id, false); });
}

void ClusterBus::ReplacePlainLinks() {
  grace_ = kGraceMs / kBetweenReplacementsMs;
  next_replacement_ = reactor_.After(kBetweenReplacementsMs, [this] { ReplacePlainLink(); });
}

void ClusterBus::ReplacePlainLink() {
  if (!config_.tls_cluster) return;
  grace_ = std::max(grace_ - 1, 0);
  bool any = false;
  const auto is_inbound = [](cluster::LinkId id) { return (id & cluster::kInboundLinkBit) != 0; };
  const auto is_next = [&](const auto& entry) {
    const bool inbound = is_inbound(entry.first);
    const bool outdated = entry.second.tcp->plain() && !(inbound && config_.tls_cluster_mixed);
    any |= outdated;
    return outdated && !(inbound && grace_ > 0);
  };
  auto next = std::find_if(links_.upper_bound(replaced_last_), links_.end(), is_next);
  if (next == links_.end()) next = std::ranges::find_if(links_, is_next);
  if (any) next_replacement_ = reactor_.After(kBetweenReplacementsMs, [this] { ReplacePlainLink(); });
  if (next == links_.end()) return;
  replaced_last_ = next->first;
  is_inbound(replaced_last_) ? Break(replaced_last_) : on_event_(cluster::LinkOutdated{replaced_last_});
}

bool ClusterBus::IsDropped(std::string_view message) const {
  if (dropped_type_ == kDropNothing || dropped_type_ == kDropAll) return dropped_type_ == kDropAll;
  const auto decoded = cluster::Decode(message);
  const auto* whole = std::get_if<cluster::Message>(&decoded);
  return whole != nullptr && static_cast<int64_t>(whole->header.type) == dropped_type_;
}

void ClusterBus::Lost(cluster::LinkId id, bool over_limit) {
  if (links_.erase(id) != 0) on_event_(cluster::LinkClosed{id, over_limit});
}

ClusterBus::MessageCounts ClusterBus::CountsOf(cluster::LinkId id) const {
  const auto it = links_.find(id);
  return it == links_.end() ? MessageCounts() : it->second.counts;
}

size_t ClusterBus::pending(cluster::LinkId id) const {
  const auto it = links_.find(id);
  return it == links_.end() ? 0 : it->second.tcp->pending();
}

size_t ClusterBus::buffer_bytes() const {
  size_t bytes = *large_message_bytes_;
  for (const auto& [id, link] : links_) bytes += link.tcp->pending_copies() + link.received.size();
  return bytes;
}

}  // namespace tessera
