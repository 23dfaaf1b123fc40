#include "server/frontend/group/replica_port.h"

#include <utility>
#include <vector>

namespace tessera {

ReplicaPort::ReplicaPort(EventLoop& loop, PeerClient& peers, const GroupView& view,
                         std::function<void(NewClient)> serve)
    : loop_(loop), peers_(peers), view_(view), serve_(std::move(serve)) {}

const GroupView::Member* ReplicaPort::NextReplica() {
  std::vector<const GroupView::Member*> replicas;
  for (const GroupView::Member& member : view_.members) {
    if (!member.synchronised || !member.follows_primary || member.down) continue;
    if (member.self) return nullptr;
    if (member.primary_port != 0) replicas.push_back(&member);
  }
  return replicas.empty() ? nullptr : replicas[next_replica_++ % replicas.size()];
}

void ReplicaPort::Route(NewClient client) {
  const GroupView::Member* replica = client.relayed ? nullptr : NextReplica();
  if (replica == nullptr) return serve_(std::move(client));
  const auto entry = relayed_.insert(relayed_.end(), Entry{.client = std::move(client), .replica_id = replica->id});
  entry->relay = std::make_unique<Relay>(
      loop_, peers_, PeerAddress{.host = replica->ip, .port = replica->primary_port}, view_.node_timeout_ms,
      RelayHeader{.ip = entry->client.ip, .port = entry->client.port, .for_replica = true},
      Relay::Events{.connected = [entry] { return std::exchange(entry->client.socket, nullptr)->Release(); },
                    .ended = [this, entry] { EndRelay(entry); }});
}

// If the replica never accepted the connection, none of the client's bytes have been sent, and this node can serve it.
void ReplicaPort::EndRelay(Entries::iterator entry) {
  NewClient client = std::move(entry->client);
  relayed_.erase(entry);
  if (client.socket != nullptr) serve_(std::move(client));
}

void ReplicaPort::OnViewChanged() {
  for (auto next = relayed_.begin(); next != relayed_.end();) {
    const auto entry = next++;
    const GroupView::Member* replica = view_.Find(entry->replica_id);
    if (replica == nullptr || replica->down) EndRelay(entry);
  }
}

}  // namespace tessera
