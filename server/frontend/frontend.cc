#include "server/frontend/frontend.h"

#include <fmt/core.h>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "server/acl/users.h"
#include "server/clients/client_limits.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/forwarding.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/execution/permissions.h"
#include "server/requests/end_session.h"
#include "server/frontend/group/group_ports.h"
#include "server/proxy/proxy.h"
#include "server/threads/io_threads.h"
#include "server/net/keep_alive.h"
#include "server/net/tls.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/replication/replicas.h"
#include "server/replication/replication.h"

namespace tessera {
namespace {

// A closing client that reads none of its last replies for this long is closed without them.
constexpr int64_t kLastRepliesTimeoutUs = 60'000'000;
// Connections whose output is sent together.
constexpr size_t kSendingsMax = 256;
// The event loop handles at least this many ready sockets per iteration.
constexpr size_t kEventsPerIteration = 256;
// Connections beyond maxclients that may wait briefly. They use descriptors that are reserved for files.
constexpr size_t kPendingConnectionsMax = 16;

constexpr std::string_view kMaxClientsRefusal = "-ERR max number of clients reached\r\n";
constexpr std::string_view kProtectedModeRefusal =
    "-DENIED Redis is running in protected mode: no password is set for the default user, so only clients of the "
    "loopback interface are served. To let others in, set a password (requirepass), or switch the protection off with "
    "'protected-mode no' in the configuration file, on the command line or by CONFIG SET from a local client.\r\n";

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

}  // namespace

Frontend::Frontend(EventLoop& loop, Services& services)
    : loop_(loop),
      services_(services),
      listeners_(loop.urgent(), services.config,
                 [this](Listeners::Listener listener, int fd, const std::string& ip, uint16_t port) {
                   OnAccept(listener, fd, ip, port);
                 }),
      group_ports_(std::make_unique<GroupPorts>(loop, services, std::bind_front(&Frontend::Admit, this))),
      read_ahead_(loop, services.io_threads, services.keyspace, services.stats) {
  services.barrier.SetListener(this);
  spare_input_share_.CountIn(services.clients.buffer_bytes());
}

Frontend::~Frontend() { services_.barrier.SetListener(nullptr); }

void Frontend::OnAccept(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port) {
  using enum Listeners::Listener;
  if (listener == kTcp || listener == kTls || listener == kUnix ||
      (listener == kProxy && services_.config.tls_port == 0))
    return Admit(listener, fd, ip, port, listener == kTls);
  if (IsFull()) return Refuse({fd, std::make_shared<PlainStream>(fd), ip, port, listener}, kMaxClientsRefusal);
  if (services_.config.tcp_keepalive > 0) SetKeepAlive(fd, services_.config.tcp_keepalive);
  group_ports_->OnAccept(listener, fd, ip, port);
}

void Frontend::Admit(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port, bool tls) {
  if (tls) return StartTlsHandshake(listener, fd, ip, port);
  Accept({fd, std::make_shared<PlainStream>(fd), ip, port, listener});
}

bool Frontend::IsFull() const {
  // The bus has two connections to each other node: one inbound and one outbound.
  const size_t bus = services_.bus != nullptr ? (services_.bus->core().nodes().size() - 1) * 2 : 0;
  const size_t links = bus + (proxy_ != nullptr ? proxy_->sockets() : 0);
  return connections_.size() + group_ports_->sockets() + links >= static_cast<size_t>(services_.config.maxclients);
}

void Frontend::Refuse(const PendingConnection& pending, std::string_view why) {
  // One try; the client may not even be reading.
  iovec part{const_cast<char*>(why.data()), why.size()};
  [[maybe_unused]] const ssize_t ignored = pending.stream->Write(&part, 1);
  pending.stream->SendCloseNotify();
  close(pending.fd);
  ++services_.stats.rejected_connections;
}

void Frontend::StartTlsHandshake(Listeners::Listener listener, int fd, const std::string& ip, uint16_t port) {
  // A connection uses a descriptor during its handshake too.
  if (connections_.size() + services_.tls.handshakes() >=
      static_cast<size_t>(services_.config.maxclients) + kPendingConnectionsMax) {
    ++services_.stats.rejected_connections;
    close(fd);
    return;
  }
  services_.tls.AnswerClient(loop_, fd, [this, listener, ip, port](const TlsHandshake::Outcome& outcome) {
    if (outcome.stream != nullptr) return Accept({outcome.fd, outcome.stream, ip, port, listener});
    log::Warning("Error accepting a client connection: {} (addr={})", outcome.error, Bracketed(ip, port));
  });
}

void Frontend::Accept(PendingConnection pending) {
  const config::Config& config = services_.config;
  const auto& [fd, stream, peer_ip, peer_port, listener, tries] = pending;
  const bool unix_socket = listener == Listeners::Listener::kUnix;
  pending_connections_ -= tries > 0;
  if (IsFull()) {
    // Another client may already have disconnected. That is known only after all ready sockets are handled, and the
    // last replies of this iteration and the next are sent.
    const size_t tries_max = 3 + connections_.size() / kEventsPerIteration;
    if (static_cast<size_t>(tries) < tries_max && pending_connections_ < kPendingConnectionsMax) {
      ++pending_connections_;
      ++pending.tries;
      return loop_.Post([this, pending = std::move(pending)] { Accept(pending); });
    }
    return Refuse(pending, services_.in_cluster() ? "-ERR max number of clients + cluster connections reached\r\n"
                                                  : kMaxClientsRefusal);
  }
  const bool is_sentinel = listener == Listeners::Listener::kSentinel;
  const bool has_password =
      !services_.users.default_user()->enters_freely() || (is_sentinel && !config.sentinel_password.empty());
  if (config.protected_mode && !has_password && !unix_socket && !IsLoopback(peer_ip))
    return Refuse(pending, kProtectedModeRefusal);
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
  ++services_.stats.connections_received;
  services_.clients.Add(session);
  if (is_proxy) connection->proxy_ = std::make_unique<proxy::Client>(EnsureProxy(), session);
  connections_.emplace(session.id, std::move(connection));
}

proxy::Proxy& Frontend::EnsureProxy() {
  if (proxy_ == nullptr) proxy_ = std::make_unique<proxy::Proxy>(loop_, services_, import_pacer_);
  return *proxy_;
}

void Frontend::Remove(Connection& connection) {
  Session& session = connection.session();
  EndSession(services_, session);
  if (connection.proxy_ != nullptr) connection.proxy_->Close();
  if (session.kind == SessionKind::kReplica) services_.replication.ForgetReplica(session);
  if (session.kind == SessionKind::kSlotSource) services_.cluster->imports().Fail(session, "Connection lost to source");
  auto it = connections_.find(session.id);
  if (it == connections_.end()) return;
  // The caller is a member function of the connection, so destroy it later.
  loop_.Post([dying = std::move(it->second)] {});
  connections_.erase(it);
}

void Frontend::ScheduleFlush(Connection& connection) {
  if (connection.in_flush_list_ || connection.closed_) return;
  connection.in_flush_list_ = true;
  to_flush_.push_back(connection.shared_from_this());
}

void Frontend::FlushReplicas() {
  for (size_t i = 0; i < to_flush_.size(); ++i)  // may grow
    if (const auto connection = to_flush_[i]; connection->session().kind == SessionKind::kReplica) connection->Flush();
}

void Frontend::PollOtherClients() {
  nested_read_buffer_.resize(kBytesPerRead);
  read_buffer_.swap(nested_read_buffer_);
  std::swap(read_buffers_, nested_read_buffers_);
  loop_.PollClients();
  if (proxy_ != nullptr) proxy_->Run();
  read_buffer_.swap(nested_read_buffer_);
  std::swap(read_buffers_, nested_read_buffers_);
}

[[gnu::flatten, gnu::noinline]] void Frontend::FlushOnLoopThread() {
  for (auto connection = flushing_.rbegin(); connection != flushing_.rend(); ++connection) (*connection)->Flush();
}

void Frontend::FlushOnThreads() {
  sendings_.resize(std::min(flushing_.size(), kSendingsMax));
  for (size_t end = flushing_.size(); end > 0;) {
    const size_t count = std::min(end, kSendingsMax);
    for (size_t i = 0; i < count; ++i) flushing_[end - 1 - i]->BeginFlush(sendings_[i]);
    services_.stats.io_threaded_writes += services_.io_threads.ForEach(count, [this, end](size_t i) {
      if (sendings_[i].count != 0) flushing_[end - 1 - i]->Send(sendings_[i]);
    });
    for (size_t i = 0; i < count; ++i) flushing_[end - 1 - i]->EndFlush(sendings_[i]);
    end -= count;
  }
}

void Frontend::FlushReplies() {
  // Replicas are sent a write before its client is answered: this process may be killed between the two.
  if (!services_.replication.replicas().empty()) FlushReplicas();
  if (proxy_ != nullptr) proxy_->Flush();
  flushing_.swap(to_flush_);
  std::erase_if(flushing_, [this](const std::shared_ptr<Connection>& connection) {
    const bool waits = connection->session().executing;
    if (waits) [[unlikely]]
      to_flush_.push_back(connection);
    else
      connection->in_flush_list_ = false;
    return waits;
  });
  // In reverse order, as in Redis: a publisher gets its reply before the subscribers get the message.
  if (services_.io_threads.Help(flushing_.size()))
    FlushOnThreads();
  else
    FlushOnLoopThread();
  flushing_.clear();
}

void Frontend::EndOfIteration() {
  if (services_.in_group()) group_ports_->CheckRole();
  FlushReplies();
  if (services_.client_limits.on()) services_.client_limits.EvictIfOver();
}

void Frontend::OnBarrierMoved() {
  if (proxy_ != nullptr) proxy_->inbound().OnBarrierMoved();
  for (const auto& known : held_) {
    const auto connection = known.lock();
    if (connection == nullptr) continue;
    connection->in_held_list_ = false;
    ScheduleFlush(*connection);
  }
  held_.clear();
}

void Frontend::OnConditionLost(std::string_view reason) {
  if (proxy_ != nullptr) proxy_->inbound().OnConditionLost();
  std::vector<std::shared_ptr<Connection>> affected;
  for (const auto& [id, connection] : connections_)
    if (!connection->session().out.empty()) affected.push_back(connection);
  for (const auto& connection : affected) {
    connection->FailHeldOutput(reason);
    ScheduleFlush(*connection);
  }
}

size_t Frontend::CountHeldReplies() const {
  size_t count = proxy_ != nullptr ? proxy_->inbound().CountHeldReplies() : 0;
  for (const auto& [id, connection] : connections_) count += connection->held_.replies();
  return count;
}

void Frontend::Cron() {
  group_ports_->Cron();
  if (proxy_ != nullptr || services_.config.proxy_port != 0) EnsureProxy().Cron();
  spare_input_ = {};
  spare_input_share_.Set(0);
  read_buffers_.requests.ReleaseSpare();
  read_ahead_.ReleaseSpare();
  const int64_t now_us = loop_.now().mono_us;
  const int64_t idle_us = int64_t{services_.config.timeout} * 1'000'000;
  const config::DebugSwitches& debug = services_.options.debug;
  const int64_t spare_after_us = debug.resize_reply_buffers ? debug.reply_buffer_idle_ms * 1000 : INT64_MAX;
  // With many clients, check a tenth of them per run, so that each is checked about once a second.
  constexpr size_t kManyClients = 500, kGroups = 10;
  const uint64_t group = ++cron_runs_ % kGroups;
  std::vector<std::shared_ptr<Connection>> due;
  for (auto& [id, connection] : connections_)
    if (connections_.size() < kManyClients || id % kGroups == group) due.push_back(connection);
  for (auto& connection : due) {
    Session& session = connection->session();
    connection->CheckOutputLimit(now_us / 1000);
    if (now_us - session.last_interaction_us > spare_after_us) {
      session.out.ReleaseSpare();
      connection->stream_->ReleaseSpare();
    }
    if (connection->awaits_other_nodes()) continue;
    if (idle_us > 0 && !connection->closed() && session.kind == SessionKind::kNormal && !session.is_blocked() &&
        !session.subscribed.any() && !session.monitoring && now_us - session.last_interaction_us > idle_us) {
      log::Verbose("Closing idle client {} ({})", session.id, session.peer);
      connection->CloseNow("idle timeout");
    }
    if (connection->close_after_reply_ && now_us - session.last_interaction_us > kLastRepliesTimeoutUs)
      connection->CloseNow("does not read its last replies");
  }
}

void Frontend::CloseAll() {
  FlushReplicas();
  if (proxy_ != nullptr) proxy_->ShutDown();
  std::vector<std::shared_ptr<Connection>> all;
  for (auto& [id, connection] : connections_) all.push_back(connection);
  for (auto& connection : all) {
    connection->Flush();
    connection->CloseNow("server is shutting down");
  }
}

}  // namespace tessera
