// Idle connections to other servers, kept for ten seconds. A connection keeps its login and other state, so users with
// different rights need different pools or keys. Loop thread; lives as long as the loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "server/net/peer_connection.h"

namespace tessera {

class PeerPool {
 public:
  PeerPool(EventLoop& loop, size_t capacity);
  PeerPool(const PeerPool&) = delete;

  // The connection that was used last under this key, or null. Its peer may have gone without notice.
  std::unique_ptr<PeerConnection> Take(const std::string& key, PeerConnection::Events events);
  // The connection must be open and await no reply. It is closed if the pool is full.
  void Keep(const std::string& key, std::unique_ptr<PeerConnection> connection);
  size_t size() const { return idle_.size(); }

 private:
  struct Idle {
    std::unique_ptr<PeerConnection> connection;
    int64_t since_ms;  // monotonic
  };

  EventLoop& loop_;
  const size_t capacity_;
  std::multimap<std::string, Idle> idle_;
};

}  // namespace tessera
