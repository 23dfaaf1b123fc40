// The connections of sentinel-port: their requests, replies and events. Owned by GroupPorts; loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "server/clients/pubsub.h"
#include "server/execution/services.h"
#include "server/frontend/group/group_view.h"
#include "server/net/byte_stream.h"

namespace tessera {

class EventLoop;

class SentinelPort {
 public:
  // `view` is kept current by the owner. `start_failover` returns an error reply, or an empty string.
  SentinelPort(EventLoop& loop, Services& services, const GroupView& view, std::function<std::string()> start_failover);
  ~SentinelPort();

  struct Addresses {
    std::string ip;
    std::string peer, local;  // with their ports
  };
  // Takes ownership of the socket.
  void Serve(int fd, std::shared_ptr<ByteStream> stream, Addresses addresses);
  void OnViewChanged(const GroupView& before);
  size_t connections() const { return clients_.size(); }

 private:
  class Client;

  EventLoop& loop_;
  Services& services_;
  const GroupView& view_;
  const std::function<std::string()> start_failover_;
  // Events contain addresses, which depend on how a client is connected. The key is (TLS, IPv6).
  std::map<std::pair<bool, bool>, PubSub> events_;
  std::map<uint64_t, std::unique_ptr<Client>> clients_;
  uint64_t last_id_ = 0;
};

}  // namespace tessera
