// How Frontend admits a connection: maxclients and the reserve beyond it, TLS, and protected mode.
#include <fmt/format.h>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/forwarding.h"
#include "server/config/config.h"
#include "server/config/subnets.h"
#include "server/execution/buffer_budget.h"
#include "server/execution/permissions.h"
#include "server/execution/protected_mode.h"
#include "server/frontend/frontend.h"
#include "server/frontend/group/group_ports.h"
#include "server/net/keep_alive.h"
#include "server/net/tls.h"
#include "server/proxy/proxy.h"
#include "server/records/activity_log.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/scripting/scripts.h"

namespace tessera {
namespace {

// The event loop handles at least this many ready sockets per iteration.
constexpr size_t kEventsPerIteration = 256;
// Connections beyond maxclients that may wait briefly. They use descriptors that are reserved for files.
constexpr size_t kPendingConnectionsMax = 16;

constexpr std::string_view kMaxClientsRefusal = "-ERR max number of clients reached\r\n";
constexpr std::string_view kMaxClientsRefusalInCluster = "-ERR max number of clients + cluster connections reached\r\n";

std::string Bracketed(const std::string& ip, uint16_t port) {
  return ip.find(':') == std::string::npos ? fmt::format("{}:{}", ip, port) : fmt::format("[{}]:{}", ip, port);
}

std::string LocalAddress(int fd) {
  sockaddr_storage storage{};
  socklen_t length = sizeof storage;
  if (getsockname(fd, reinterpret_cast<sockaddr*>(&storage), &length) != 0) return {};
  char text[64] = "";
  char port[8] = "";
  getnameinfo(reinterpret_cast<sockaddr*>(&storage), length, text, sizeof text, port, sizeof port,
              NI_NUMERICHOST | NI_NUMERICSERV);
  return Bracketed(text, static_cast<uint16_t>(std::atoi(port)));
}

// The other ports of a failover group are only for clients.
bool HasReserve(Listeners::Listener listener) {
  using enum Listeners::Listener;
  return listener == kTcp || listener == kTls || listener == kUnix || listener == kProxy;
}

}  // namespace

void Frontend::OnAccept(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port) {
  using enum Listeners::Listener;
  if (listener == kTcp || listener == kTls || listener == kUnix ||
      (listener == kProxy && services_.config.tls_port == 0))
    return Admit(listener, fd, ip, port, listener == kTls);
  if (IsFullFor(ip) && HasReserve(listener)) return QueueHandshake(listener, fd, ip, port);
  if (IsFullFor(ip)) return Refuse({fd, std::make_shared<PlainStream>(fd), ip, port, listener}, kMaxClientsRefusal);
  if (services_.config.tcp_keepalive > 0) SetKeepAlive(fd, services_.config.tcp_keepalive);
  group_ports_->OnAccept(listener, fd, ip, port);
}

void Frontend::Admit(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port, bool tls) {
  if (!tls) return Accept({fd, std::make_shared<PlainStream>(fd), ip, port, listener});
  // A connection uses a descriptor during its handshake too.
  if (CountOrdinaryConnections() + handshakes_ >= static_cast<size_t>(services_.config.maxclients) ||
      !services_.buffers.HasRoomForConnection(handshakes_))
    return QueueHandshake(listener, fd, ip, port);
  StartTlsHandshake(listener, fd, ip, port, handshakes_);
}

bool Frontend::HasPriority(const std::string& ip) const {
  const std::string& subnets = services_.config.priority_subnets;
  return !subnets.empty() && config::Subnets::Parse(subnets).value_or(config::Subnets()).Contains(ip);
}

bool Frontend::IsFullFor(const std::string& ip) const {
  const config::Config& config = services_.config;
  // The bus has two connections to each other node: one inbound and one outbound.
  const size_t bus = services_.bus != nullptr ? (services_.bus->core().nodes().size() - 1) * 2 : 0;
  const size_t links = bus + (proxy_ != nullptr ? proxy_->sockets() : 0);
  const auto used = static_cast<int64_t>(CountOrdinaryConnections() + group_ports_->sockets() + links);
  if (used >= config.maxclients || !services_.buffers.HasRoomForConnection(0)) return true;
  const bool only_reserved_left =
      used - std::ssize(priority_clients_) >= config.maxclients - config.maxclients_reserved;
  return only_reserved_left && !config.priority_subnets.empty() && !HasPriority(ip);
}

void Frontend::Refuse(const PendingConnection& pending, std::string_view why) {
  // One try; the client may not even be reading.
  iovec part{const_cast<char*>(why.data()), why.size()};
  [[maybe_unused]] const ssize_t ignored = pending.stream->Write(&part, 1);
  pending.stream->SendCloseNotify();
  close(pending.fd);
  ++services_.stats.rejected_connections;
}

void Frontend::StartTlsHandshake(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port,
                                 size_t& under_way) {
  ++under_way;
  services_.tls.AnswerClient(loop_, fd, [this, listener, ip, port, &under_way](const TlsHandshake::Outcome& outcome) {
    --under_way;
    StartQueuedHandshakes();
    if (outcome.stream != nullptr) return Accept({outcome.fd, outcome.stream, ip, port, listener});
    log::Warning("Error accepting a client connection: {} (addr={})", outcome.error, Bracketed(ip, port));
    // A TCP health check connects, and closes without a handshake.
    if (outcome.has_received)
      services_.activity.errors.Add(services_.commands, {.code = kHandshakeFailure, .client = ip}, loop_.now().mono_us);
  });
}

void Frontend::QueueHandshake(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port) {
  std::unique_ptr<PendingSocket> socket = PendingSocket::Adopt(loop_, fd);
  if (socket == nullptr) return;
  const auto has_ip = [&ip](const auto& entry) { return entry.second.endpoint.ip == ip; };
  const bool is_member = services_.bus != nullptr && std::ranges::any_of(services_.bus->core().nodes(), has_ip);
  handshake_queue_.Add({std::move(socket), listener, ip, port, is_member || IsLoopback(ip) || HasPriority(ip)},
                       ReserveSizes(services_.config).before_handshake());
}

void Frontend::StartQueuedHandshakes() {
  const config::Config& config = services_.config;
  while (reserve_handshakes_ < ReserveSizes(config).in_handshake()) {
    const std::optional<HandshakeQueue::Client> client = handshake_queue_.Pop();
    if (!client) return;
    // Plain clients may use proxy-port too.
    const bool tls = client->listener != Listeners::Listener::kProxy || client->first_bytes[0] == kTlsHandshakeRecord;
    if ((tls ? config.tls_port : config.port) == 0) continue;
    const int fd = client->socket->Release();
    if (tls) {
      StartTlsHandshake(client->listener, fd, client->ip, client->port, reserve_handshakes_);
    } else {
      Accept({fd, std::make_shared<PlainStream>(fd), client->ip, client->port, client->listener});
    }
  }
}

void Frontend::RefuseQueued(HandshakeQueue::Client client) {
  const bool may_be_plain = client.listener == Listeners::Listener::kProxy;
  const int fd = client.socket->Release();
  Refuse({fd, std::make_shared<PlainStream>(fd), client.ip, client.port, client.listener},
         may_be_plain ? MaxClientsRefusal() : "");
}

void Frontend::Accept(PendingConnection pending) {
  const config::Config& config = services_.config;
  const auto& [fd, stream, peer_ip, peer_port, listener, tries] = pending;
  const bool unix_socket = listener == Listeners::Listener::kUnix;
  pending_connections_ -= tries > 0;
  const bool is_full = IsFullFor(peer_ip);
  if (is_full) {
    // Another client may already have disconnected. That is known only after all ready sockets are handled, and the
    // last replies of this iteration and the next are sent.
    const size_t tries_max = 3 + connections_.size() / kEventsPerIteration;
    const bool may_wait = !services_.scripts.running().active();  // an operator may come to kill the script
    if (may_wait && static_cast<size_t>(tries) < tries_max && pending_connections_ < kPendingConnectionsMax) {
      ++pending_connections_;
      ++pending.tries;
      return loop_.Post([this, pending = std::move(pending)] { Accept(pending); });
    }
    if (!HasReserve(listener) || !MakeRoomInReserve(ReserveUse::kSilent)) return Refuse(pending, MaxClientsRefusal());
  }
  const bool is_sentinel = listener == Listeners::Listener::kSentinel;
  const bool has_own_password = is_sentinel && !config.sentinel_password.empty();
  if (!has_own_password && !unix_socket && IsKeptOutByProtectedMode(services_, peer_ip))
    return Refuse(pending,
                  fmt::format("-DENIED Redis is running in protected mode: {}\r\n", ProtectedModeReason(config)));
  if (is_sentinel)
    return group_ports_->sentinel().Serve(fd, stream, {peer_ip, Bracketed(peer_ip, peer_port), LocalAddress(fd)});
  // The role may have changed during the TLS handshake.
  if (listener == Listeners::Listener::kPrimary && !group_ports_->serves()) return Refuse(pending, "");
  if (!unix_socket && config.tcp_keepalive > 0) SetKeepAlive(fd, config.tcp_keepalive);
  const bool is_proxy = listener == Listeners::Listener::kProxy;
  const uint64_t id = services_.clients.NextId() + (is_proxy ? FirstProxyClientId(services_.bus->core().self()) : 0);
  auto connection = std::make_shared<Connection>(*this, id, fd, stream);
  Session& session = connection->session();
  services_.permissions.LogOut(session);
  session.unix_socket = unix_socket;
  session.tls = stream->encrypted();
  session.via_primary_port = listener == Listeners::Listener::kPrimary;
  session.via_replica_port = listener == Listeners::Listener::kReplica;
  session.via_proxy_port = is_proxy;
  session.created_us = session.last_interaction_us = loop_.now().mono_us;
  session.peer = unix_socket ? config.unixsocket + ":0" : Bracketed(peer_ip, peer_port);
  session.local = unix_socket ? config.unixsocket + ":0" : LocalAddress(fd);
  services_.permissions.LogInByCertificate(session, stream->certified_names());
  if (!connection->Start()) return Refuse(pending, "-ERR out of system resources\r\n");
  connection->is_restricted_ = is_full;
  if (is_full) {
    reserve_.Add(*connection, peer_ip);
  } else {
    ++services_.stats.connections_received;
    if (HasPriority(peer_ip)) priority_clients_.insert(id);
  }
  services_.clients.Add(session);
  if (is_proxy) connection->proxy_ = std::make_unique<proxy::Client>(EnsureProxy(), session);
  connections_.emplace(session.id, std::move(connection));
}

// ---- the reserve ----

std::string_view Frontend::MaxClientsRefusal() const {
  return services_.in_cluster() ? kMaxClientsRefusalInCluster : kMaxClientsRefusal;
}

bool Frontend::MakeRoomInReserve(ReserveUse use) {
  if (reserve_.CountOf(use) < ReserveSizes(services_.config).of(use)) return true;
  Connection* const idle = reserve_.FindLongestIdle(use);
  if (idle == nullptr) return false;
  RefuseInReserve(*idle);
  idle->Flush();
  idle->CloseNow("another connection needs its place beyond maxclients");
  return true;
}

// A client has left since, or maxclients was raised.
bool Frontend::LeaveReserveIfPossible(Connection& connection) {
  const ConnectionReserve::Entry& entry = reserve_.EntryOf(connection);
  if (IsFullFor(entry.ip)) return false;
  if (entry.use < ReserveUse::kOperator) ++services_.stats.connections_received;
  if (HasPriority(entry.ip)) priority_clients_.insert(connection.session().id);
  connection.is_restricted_ = false;
  reserve_.Remove(connection);
  return true;
}

bool Frontend::AdmitsCommand(Connection& connection, std::span<const std::string_view> argv) {
  if (LeaveReserveIfPossible(connection)) return true;
  const std::optional<ReserveUse> use = ReserveUseOf(services_, connection.session(), argv);
  if (!use) return false;
  // If all connections of that use are at work, this one runs its command from its present place.
  if (*use <= reserve_.EntryOf(connection).use || !MakeRoomInReserve(*use)) return true;
  const ReserveUse before = std::exchange(reserve_.EntryOf(connection).use, *use);
  if (before < ReserveUse::kOperator && *use >= ReserveUse::kOperator) ++services_.stats.connections_received;
  connection.is_restricted_ = *use != ReserveUse::kNode;
  return true;
}

void Frontend::RefuseInReserve(Connection& connection) {
  if (connection.close_after_reply_) return;
  ++services_.stats.rejected_connections;
  connection.session().out.Append(MaxClientsRefusal());
  connection.CloseAfterReply();
}

}  // namespace tessera
