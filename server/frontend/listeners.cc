#include "server/frontend/listeners.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <fstream>
#include <utility>

#include "server/net/event_loop.h"
#include "server/records/log.h"

namespace tessera {
namespace {

// Linux silently shortens a longer backlog.
void CheckBacklog(int64_t wanted) {
  int64_t longest = 0;
  if (std::ifstream("/proc/sys/net/core/somaxconn") >> longest && longest < wanted)
    log::Warning("tcp-backlog is {}, but the system limits it to {} (net.core.somaxconn)", wanted, longest);
}

}  // namespace

Error Listeners::Open() {
  if ((config_.sentinel_port != 0 || config_.primary_port != 0) && !config_.in_group())
    return std::string("sentinel-port and primary-port need failover-group");
  if (config_.replica_port != 0 && config_.primary_port == 0) return std::string("replica-port needs primary-port");
  if (config_.proxy_port != 0 && !config_.cluster_enabled) return std::string("proxy-port needs cluster-enabled");
  Error error = OpenPort(Listener::kTcp, config_.port);
  if (!error) error = OpenPort(Listener::kTls, config_.tls_port);
  if (!error) error = OpenUnixSocket();
  if (!error) error = OpenPort(Listener::kSentinel, config_.sentinel_port);
  if (!error) error = OpenPort(Listener::kPrimary, config_.primary_port);
  if (!error) error = OpenPort(Listener::kReplica, config_.replica_port);
  if (!error && !awaits_readiness()) error = OpenPort(Listener::kProxy, config_.proxy_port);
  if (!error) CheckBacklog(config_.tcp_backlog);
  return error;
}

void Listeners::OnReady() {
  has_been_ready_ = true;
  if (const Error error = OpenPort(Listener::kProxy, config_.proxy_port)) {
    log::Warning("The shared proxy-port stays closed. {}", error.text());
  } else if (config_.proxy_port != 0) {
    log::Notice("Accepting connections on the shared proxy-port {}", config_.proxy_port);
    LogReadiness();
  }
}

// Alerts and test libraries wait for these very words, and then connect.
void Listeners::LogReadiness() const {
  if (config_.port != 0) log::Notice("Ready to accept connections tcp");
  if (!config_.unixsocket.empty()) log::Notice("Ready to accept connections unix");
  if (config_.tls_port != 0) log::Notice("Ready to accept connections tls");
}

void Listeners::Close() { listeners_ = {}; }

Error Listeners::OpenPort(Listener listener, int64_t port) {
  std::string settings =
      port == 0 ? "" : fmt::format("{} {} {}", fmt::join(config_.bind, " "), port, config_.tcp_backlog);
  if (settings == at(listener).settings) return {};
  at(listener) = {};
  if (port == 0) return {};
  Acceptors listeners{.settings = std::move(settings), .acceptors = {}};
  const Error error = TcpAcceptor::Listen(
      reactor_, config_.bind, static_cast<uint16_t>(port), config_.tcp_backlog,
      [this, listener](int fd, const std::string& ip, uint16_t from) { accepted_(listener, fd, ip, from); },
      listeners.acceptors, config_.socket_mark_id, listener == Listener::kProxy && config_.proxy_port_shared);
  if (error) return "Could not listen: " + error.text();
  at(listener) = std::move(listeners);
  return {};
}

Error Listeners::OpenUnixSocket() {
  const std::string& path = config_.unixsocket;
  std::string settings = path.empty() ? "" : fmt::format("{} {} {}", path, config_.unixsocketperm, config_.tcp_backlog);
  if (settings == at(Listener::kUnix).settings) return {};
  at(Listener::kUnix) = {};
  if (path.empty()) return {};
  std::string error;
  auto acceptor = TcpAcceptor::ListenUnix(
      reactor_, path, static_cast<unsigned>(config_.unixsocketperm), config_.unixsocketgroup, config_.tcp_backlog,
      [this](int fd, const std::string&, uint16_t) { accepted_(Listener::kUnix, fd, config_.unixsocket, 0); }, &error);
  if (acceptor == nullptr) return fmt::format("Could not listen on Unix socket {}: {}", path, error);
  at(Listener::kUnix).settings = std::move(settings);
  at(Listener::kUnix).acceptors.push_back(std::move(acceptor));
  return {};
}

bool Listeners::IsAnyStarved() const {
  return std::ranges::any_of(
      listeners_, [](const Acceptors& one) { return std::ranges::any_of(one.acceptors, &TcpAcceptor::is_starved); });
}

std::vector<std::string> Listeners::addresses() const {
  std::vector<std::string> all;
  for (const Acceptors& listeners : listeners_)
    for (const auto& acceptor : listeners.acceptors) all.push_back(acceptor->address());
  return all;
}

}  // namespace tessera
