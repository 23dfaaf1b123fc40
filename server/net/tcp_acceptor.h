// Listens and hands over accepted sockets (non-blocking, close-on-exec, TCP_NODELAY) with the peer's address. Loop
// thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "protocol/error.h"

namespace tessera {

class Reactor;

class TcpAcceptor {
 public:
  using Accepted = std::function<void(int fd, const std::string& peer_ip, uint16_t peer_port)>;
  // One acceptor per word of `bind` ("*", "::*", an address, a host name), added to `acceptors`. A word with "-" before
  // it is passed over when its address does not exist here, every word when its protocol does not. Empty = done,
  // otherwise why not; the acceptors made until then stay in the list.
  static Error Listen(Reactor& reactor, const std::vector<std::string>& bind, uint16_t port, int backlog,
                      const Accepted& accepted, std::vector<std::unique_ptr<TcpAcceptor>>& acceptors,
                      uint32_t firewall_mark = 0);
  // With `shares_port`, other processes of the same user may listen on the port too (SO_REUSEPORT).
  static Error Listen(Reactor& reactor, const std::vector<std::string>& bind, uint16_t port, int backlog,
                      const Accepted& accepted, std::vector<std::unique_ptr<TcpAcceptor>>& acceptors,
                      uint32_t firewall_mark, bool shares_port);
  // Null with `error` set when it cannot.
  // `path` is unlinked first and on destruction. `mode` 0 = leave the umask's. `group` may be empty.
  static std::unique_ptr<TcpAcceptor> ListenUnix(Reactor& reactor, const std::string& path, unsigned mode,
                                                 const std::string& group, int backlog, Accepted accepted,
                                                 std::string* error);
  ~TcpAcceptor();
  std::string address() const;  // "ip:port", "[ip]:port" or the path, for the log
  bool is_starved() const;      // a client waits, but there is no descriptor or memory for it

 private:
  struct Impl;
  explicit TcpAcceptor(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace tessera
