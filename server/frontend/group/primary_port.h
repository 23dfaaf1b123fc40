// Leads each client of primary-port to the primary: to this node's own frontend, or through a relay. While there is no
// working primary, new clients wait for one. Owned by GroupPorts; loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>

#include "server/frontend/group/group_view.h"
#include "server/frontend/group/relay.h"
#include "server/net/pending_socket.h"

namespace tessera {

// An accepted connection of which nothing has been read, except for a relay's header.
struct NewClient {
  std::unique_ptr<PendingSocket> socket;
  std::string ip;  // of the client itself, if it is relayed
  uint16_t port = 0;
  bool tls = false;
  bool relayed = false;  // by another member
};

class PrimaryPort {
 public:
  // `view` is kept current by the owner. `serve` takes the clients of this node.
  PrimaryPort(EventLoop& loop, PeerClient& peers, const GroupView& view, std::function<void(NewClient)> serve);

  void Route(NewClient client);
  void OnViewChanged(const GroupView& before);
  void Cron();
  size_t relays() const { return relayed_.size(); }
  size_t waiting() const { return waiting_.size(); }

 private:
  struct Entry {
    NewClient client;
    int64_t deadline_ms;  // monotonic; for reaching a primary
    std::unique_ptr<Relay> relay = nullptr;
  };
  using Entries = std::list<Entry>;
  // Moves the entry out of `waiting_` if there is a primary for it.
  void TryRoute(Entries::iterator entry);
  void RouteWaiting();
  void EndRelay(Entries::iterator entry);

  EventLoop& loop_;
  PeerClient& peers_;
  const GroupView& view_;
  const std::function<void(NewClient)> serve_;
  Entries waiting_, relayed_;
};

}  // namespace tessera
