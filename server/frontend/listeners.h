// Where clients come in: the plain port, the one for TLS, the Unix socket. Loop thread.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "server/base/error.h"
#include "server/config/config.h"
#include "server/net/tcp_acceptor.h"

namespace tessera {

class Reactor;

class Doors {
 public:
  enum class Door : uint8_t { kTcp, kTls, kUnix };
  using Accepted = std::function<void(Door, int fd, const std::string& ip, uint16_t port)>;
  Doors(Reactor& reactor, const config::Config& config, Accepted accepted)
      : reactor_(reactor), config_(config), accepted_(std::move(accepted)) {}

  // Listens where the options say. A door that is there already stays as it is: who knocks just then would be turned
  // away. Empty = done, otherwise why not.
  Error Open();
  void Close();
  std::vector<std::string> addresses() const;  // for the log

 private:
  struct Listeners {
    std::string place;  // all that the options say of it
    std::vector<std::unique_ptr<TcpAcceptor>> acceptors;
  };
  Error OpenPort(Door door, int64_t port);
  Error OpenUnixSocket();
  Listeners& at(Door door) { return listeners_[static_cast<size_t>(door)]; }

  Reactor& reactor_;
  const config::Config& config_;
  const Accepted accepted_;
  std::array<Listeners, 3> listeners_;
};

}  // namespace tessera
