// Leads each client of replica-port to a synchronised replica: to this node's own frontend if it is one, else through a
// relay to a replica's primary-port. If there is no such replica, this node serves the client as its data port would.
// Owned by GroupPorts; loop thread.
#pragma once

#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <string>

#include "server/frontend/group/group_view.h"
#include "server/frontend/group/primary_port.h"
#include "server/frontend/group/relay.h"

namespace tessera {

class ReplicaPort {
 public:
  // `view` is kept current by the owner. `serve` takes the clients of this node.
  ReplicaPort(EventLoop& loop, PeerClient& peers, const GroupView& view, std::function<void(NewClient)> serve);

  void Route(NewClient client);
  void OnViewChanged();
  size_t relays() const { return relayed_.size(); }

 private:
  struct Entry {
    NewClient client;
    std::string replica_id;
    std::unique_ptr<Relay> relay = nullptr;
  };
  using Entries = std::list<Entry>;
  // Null if this node should serve the client.
  const GroupView::Member* NextReplica();
  void EndRelay(Entries::iterator entry);

  EventLoop& loop_;
  PeerClient& peers_;
  const GroupView& view_;
  const std::function<void(NewClient)> serve_;
  Entries relayed_;
  size_t next_replica_ = 0;
};

}  // namespace tessera
