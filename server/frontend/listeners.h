// The sockets that accept clients: the plain port, the TLS port, the Unix socket, proxy-port, and the extra ports of a
// failover group. Loop thread only.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "protocol/error.h"
#include "server/config/config.h"
#include "server/net/tcp_acceptor.h"

namespace tessera {

class Reactor;

// The first byte that a TLS client sends.
inline constexpr char kTlsHandshakeRecord = 0x16;

inline bool IsLoopback(const std::string& ip) { return ip.starts_with("127.") || ip == "::1"; }

class Listeners {
 public:
  enum class Listener : uint8_t { kTcp, kTls, kUnix, kSentinel, kPrimary, kReplica, kProxy };
  using Accepted = std::function<void(Listener, int fd, const std::string& ip, uint16_t port)>;
  Listeners(Reactor& reactor, const config::Config& config, Accepted accepted)
      : reactor_(reactor), config_(config), accepted_(std::move(accepted)) {}

  // Listens where the options say. An unchanged listener stays open, so that no connection is refused meanwhile.
  Error Open();
  // A shared proxy-port stays closed until this node is ready, because the other nodes can serve its clients.
  bool awaits_readiness() const { return config_.proxy_port_shared && !has_been_ready_; }
  void OnReady();
  void LogReadiness() const;
  void Close();
  std::vector<std::string> addresses() const;  // for the log
  bool IsAnyStarved() const;

 private:
  struct Acceptors {
    std::string settings;  // the option values that they were opened with
    std::vector<std::unique_ptr<TcpAcceptor>> acceptors;
  };
  Error OpenPort(Listener listener, int64_t port);
  Error OpenUnixSocket();
  Acceptors& at(Listener listener) { return listeners_[static_cast<size_t>(listener)]; }

  Reactor& reactor_;
  const config::Config& config_;
  const Accepted accepted_;
  std::array<Acceptors, 7> listeners_;
  bool has_been_ready_ = false;
};

}  // namespace tessera
