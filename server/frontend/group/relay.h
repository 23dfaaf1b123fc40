// Copies the bytes of one client to the primary's primary-port and back. It does not look at them: TLS and AUTH are
// between the client and the primary, so a relaying node grants no rights and needs none.
//
// The relay first sends a header with the client's address. Each direction stops reading while the other side is slow.
// Owned by PrimaryPort, or by ReplicaPort, for which a replica takes the place of the primary; loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/net/peer_client.h"
#include "server/net/tcp_link.h"

namespace tessera {

// "\0RELAY ip port\r\n". No request and no TLS handshake begins with a zero byte. With READS in place of RELAY, the
// client has come through replica-port, and the receiver serves it whatever its own role is.
struct RelayHeader {
  std::string ip;  // numeric
  uint16_t port = 0;
  bool for_replica = false;

  static bool IsAtStartOf(std::string_view bytes) { return bytes.starts_with('\0'); }
  // Sets `length` to the bytes of the header.
  static std::optional<RelayHeader> Parse(std::string_view bytes, size_t& length);
  std::string Encode() const;
};

class Relay {
 public:
  struct Events {
    // The primary has accepted the connection. Returns the client's socket, which the relay then owns.
    std::function<int()> connected;
    // Called once. The owner destroys the relay, and may do so in the call.
    std::function<void()> ended;
  };
  Relay(EventLoop& loop, PeerClient& peers, const PeerAddress& primary, int64_t node_timeout_ms,
        const RelayHeader& header, Events events);
  ~Relay();
  Relay(const Relay&) = delete;

 private:
  void Start();
  void OnPrimaryClosed();
  void End();

  EventLoop& loop_;
  Events events_;
  std::unique_ptr<PeerConnection> primary_;  // null after it has closed
  std::shared_ptr<TcpLink> client_;          // null until the primary has accepted
};

}  // namespace tessera
