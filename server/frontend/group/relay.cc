#include "server/frontend/group/relay.h"

#include <fmt/format.h>

#include <utility>

#include "protocol/number.h"
#include "server/config/wait_limit.h"
#include "server/net/socket_address.h"

namespace tessera {
namespace {

constexpr std::string_view kRelayMark("\0RELAY ", 7), kReplicaRelayMark("\0READS ", 7);
// Unsent bytes per direction. The primary's limits on buffers take over from there.
constexpr size_t kRelayBufferBytes = 256 << 10;

}  // namespace

std::optional<RelayHeader> RelayHeader::Parse(std::string_view bytes, size_t& length) {
  const size_t end = bytes.find("\r\n");
  const bool for_replica = bytes.starts_with(kReplicaRelayMark);
  if (!(for_replica || bytes.starts_with(kRelayMark)) || end == std::string_view::npos) return std::nullopt;
  const std::string_view line = bytes.substr(kRelayMark.size(), end - kRelayMark.size());
  const size_t space = line.find(' ');
  if (space == std::string_view::npos) return std::nullopt;
  const auto address = SocketAddress::Of(std::string(line.substr(0, space)), 0);
  const auto port = protocol::ParseInt64(line.substr(space + 1));
  if (!address || !port || *port < 0 || *port > UINT16_MAX) return std::nullopt;
  length = end + 2;
  return RelayHeader{.ip = address->ip(), .port = static_cast<uint16_t>(*port), .for_replica = for_replica};
}

std::string RelayHeader::Encode() const {
  return fmt::format("{}{} {}\r\n", for_replica ? kReplicaRelayMark : kRelayMark, ip, port);
}

Relay::Relay(EventLoop& loop, PeerClient& peers, const PeerAddress& primary, int64_t node_timeout_ms,
             const RelayHeader& header, Events events)
    : loop_(loop), events_(std::move(events)) {
  PeerConnection::Events from_primary;
  from_primary.connected = [this] { Start(); };
  from_primary.received = [this](std::string_view bytes) {
    client_->Send(bytes);
    if (client_->pending() > kRelayBufferBytes) primary_->PauseReading(true);
  };
  from_primary.closed = [this](const std::string&) { OnPrimaryClosed(); };
  from_primary.drained = [this] { client_->PauseReading(false); };
  // The bus does not notice if only this connection is cut.
  primary_ = peers.Connect(primary, {.timeout_ms = node_timeout_ms, .silence_ms_max = WaitLimitMs(node_timeout_ms)},
                           std::move(from_primary));
  primary_->Send(header.Encode());
}

Relay::~Relay() {
  if (client_ != nullptr) client_->Close();
}

void Relay::Start() {
  TcpLink::Events from_client;
  from_client.received = [this](std::string_view bytes) {
    if (primary_ == nullptr) return;
    primary_->Send(bytes);
    if (primary_->pending() > kRelayBufferBytes) client_->PauseReading(true);
  };
  from_client.closed = [this](const std::string&) { End(); };
  from_client.drained = [this] { primary_ != nullptr ? primary_->PauseReading(false) : End(); };
  // The client may still be waiting for replies.
  from_client.ended = [this] {
    if (primary_ != nullptr) primary_->FinishSending();
  };
  const int fd = events_.connected();
  client_ = TcpLink::Adopt(loop_, fd, std::make_shared<PlainStream>(fd), std::move(from_client));
}

// The last replies may say why, so they are delivered first.
void Relay::OnPrimaryClosed() {
  primary_.reset();
  if (client_ == nullptr || client_->pending() == 0) return End();
  client_->PauseReading(false);  // the client may not read until it has sent everything
}

void Relay::End() { std::exchange(events_.ended, nullptr)(); }

}  // namespace tessera
