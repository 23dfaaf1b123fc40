// Accepted sockets beyond maxclients that wait for their TLS handshake. Only a few such handshakes run at once, so a
// socket gets its turn only after it has sent something. Owned by Frontend; loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>

#include "server/frontend/listeners.h"
#include "server/net/event_loop.h"
#include "server/net/pending_socket.h"

namespace tessera {

class HandshakeQueue {
 public:
  struct Client {
    std::unique_ptr<PendingSocket> socket;
    Listeners::Listener listener;
    std::string ip;
    uint16_t port;
    // Before its handshake, only the address can tell a node or an operator from a crowd of clients.
    bool is_preferred;
    std::string first_bytes = {};
    int64_t since_ms = 0;
  };
  struct Events {
    std::function<void()> ready;  // Pop has a client
    std::function<void(Client client)> dropped;
  };

  HandshakeQueue(EventLoop& loop, Events events) : loop_(loop), events_(std::move(events)) {}

  // Drops one client if there are then more than `capacity`.
  void Add(Client client, size_t capacity);
  std::optional<Client> Pop();
  void Cron();

 private:
  using Clients = std::list<Client>;
  Clients::iterator ChooseToDrop();
  Client Take(Clients::iterator entry);

  EventLoop& loop_;
  const Events events_;
  Clients clients_;  // the oldest first
};

}  // namespace tessera
