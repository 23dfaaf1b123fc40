// The cluster specification's nouns as types of their own, so that a slot is never mistaken for an epoch.
// Source: the Redis Cluster specification. Values only; no ownership, no thread.
#pragma once

#include <endian.h>

#include <array>
#include <bitset>
#include <compare>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace tessera::cluster {

inline constexpr int kSlotCount = 16384;
using Slot = uint16_t;                    // 0 .. 16383
using SlotSet = std::bitset<kSlotCount>;  // bit i = slot i
using Epoch = uint64_t;                   // current epoch and config epoch
using ReplicationOffset = int64_t;
// Durations, and instants of the clock that the core goes by, which only runs forward; where it says unix, of the wall
// clock, which jumps. Milliseconds.
using Millis = int64_t;

using LinkId = uint64_t;  // given by the core for outbound links, by the shell (high bit set) for inbound ones
inline constexpr LinkId kInboundLinkBit = 1ull << 63;

// Where the bus listens, counted from the port of clients, unless told otherwise.
inline constexpr int kBusPortOffset = 10000;

inline size_t FirstSlot(const SlotSet& set) { return set._Find_first(); }
inline size_t NextSlot(const SlotSet& set, size_t slot) { return set._Find_next(slot); }

template <typename Visit>
void ForEachSlot(const SlotSet& set, const Visit& visit) {
  for (size_t slot = FirstSlot(set); slot < kSlotCount; slot = NextSlot(set, slot)) visit(static_cast<Slot>(slot));
}

// Passes the first and the last slot of each range, in ascending order.
template <typename Visit>
void ForEachRange(const SlotSet& set, const Visit& visit) {
  const SlotSet others = ~set;
  for (size_t first = FirstSlot(set), last = 0; first < kSlotCount; first = NextSlot(set, last)) {
    last = NextSlot(others, first) - 1;
    visit(static_cast<Slot>(first), static_cast<Slot>(last));
  }
}

// 40 lower-case hex digits; names a node or a shard for life. All zero bytes = none.
class NodeId {
 public:
  static constexpr size_t kLength = 40;
  NodeId() { bytes_.fill(0); }
  // `text` must be 40 characters; use IsValid first for untrusted text.
  explicit NodeId(std::string_view text) { std::memcpy(bytes_.data(), text.data(), kLength); }
  static bool IsValid(std::string_view text) {
    if (text.size() != kLength) return false;
    // Digits and letters alternate at random, so a branch for each would be mispredicted.
    uint8_t valid = 0;
    for (size_t i = 0; i < kLength; ++i)
      valid += (static_cast<uint8_t>(text[i] - '0') < 10) + (static_cast<uint8_t>(text[i] - 'a') < 6);
    return valid == kLength;
  }
  bool empty() const { return bytes_[0] == 0; }
  std::string_view view() const { return {bytes_.data(), empty() ? 0 : kLength}; }
  std::string str() const { return std::string(view()); }
  bool operator==(const NodeId& other) const { return std::memcmp(bytes_.data(), other.bytes_.data(), kLength) == 0; }
  std::strong_ordering operator<=>(const NodeId& other) const {
    if (Prefix() != other.Prefix()) return Prefix() <=> other.Prefix();  // ids are random: mostly decided here
    return std::memcmp(bytes_.data(), other.bytes_.data(), kLength) <=> 0;
  }

 private:
  uint64_t Prefix() const {
    uint64_t prefix = 0;
    std::memcpy(&prefix, bytes_.data(), sizeof prefix);
    return be64toh(prefix);
  }

  std::array<char, kLength> bytes_;
};

// What clients are told instead of a node's address and ports, where these differ from what its peers use (behind NAT,
// published container ports). Each is for itself; empty or 0 = clients are told what peers use.
struct ClientEndpoint {
  std::string ipv4;  // to clients that are connected over IPv4
  std::string ipv6;  // ... over IPv6
  uint16_t port = 0;
  uint16_t tls_port = 0;
  bool operator==(const ClientEndpoint&) const = default;
};

// Where a node can be reached; apart from its identity, because it may change while the node stays the same.
struct Endpoint {
  std::string ip;         // numeric IPv4 or IPv6; empty = unknown
  uint16_t port = 0;      // plain TCP clients, 0 = none
  uint16_t tls_port = 0;  // TLS clients, 0 = none
  uint16_t bus_port = 0;
  std::string hostname;  // announced, empty = none
  ClientEndpoint client;
  bool operator==(const Endpoint&) const = default;
};

// Who asks for addresses; decides which ones it is told.
struct Audience {
  bool tls = false;
  bool ipv6 = false;
};
inline const std::string& IpFor(const Endpoint& e, Audience who) {
  const std::string& own = who.ipv6 ? e.client.ipv6 : e.client.ipv4;
  return own.empty() ? e.ip : own;
}
inline uint16_t PlainPortFor(const Endpoint& e) { return e.client.port != 0 ? e.client.port : e.port; }
inline uint16_t TlsPortFor(const Endpoint& e) { return e.client.tls_port != 0 ? e.client.tls_port : e.tls_port; }
inline uint16_t PortFor(const Endpoint& e, Audience who) { return who.tls ? TlsPortFor(e) : PlainPortFor(e); }

// What a member of a failover group holds. The numbers are sent on the bus.
enum class Keys : uint8_t {
  kNone = 0,
  kCopied = 1,  // the node is a replica, or is configured as one
  kOwn = 2,
};

// What a member of a failover group reports about itself.
struct MemberReport {
  uint64_t list_digest = 0;  // of its member names
  uint16_t sentinel_port = 0, primary_port = 0;
  Keys keys = Keys::kNone;
  bool operator==(const MemberReport&) const = default;
};

inline constexpr Millis kManualFailoverTimeoutMs = 5000;  // the default, and fixed in Redis

// The options that a node reports to the other nodes of its shard.
struct FailoverOptions {
  uint32_t priority = 0;  // among replicas with the same data, the lowest is elected
  Millis manual_timeout_ms = kManualFailoverTimeoutMs;
  uint64_t host = 0;  // as in Placement
  bool operator==(const FailoverOptions&) const = default;
};

// Where a node runs, as digests of the names. 0 is unknown. Only nodes that spread the voters report it.
struct Placement {
  uint64_t zone = 0, host = 0;
  bool operator==(const Placement&) const = default;
};

// Identifies a state of the shared settings (settings/agent.h). Of two with one origin, the higher is the newer.
struct SettingsStamp {
  uint64_t origin = 0;   // the ID of the first change, which tells clusters apart; 0 before it
  uint64_t era = 0;      // counts the changes that were decided without a majority of the keepers
  uint64_t version = 0;  // counts all changes
  uint64_t change = 0;   // the ID of the last one
  auto operator<=>(const SettingsStamp&) const = default;
};

// What a node reports about its users, functions and options. It holds no secret.
struct SettingsReport {
  SettingsStamp stamp;
  bool pending = false;  // it has accepted a change, and does not know the outcome
  // Digests. That of the passwords is made with the cluster's secret, and `key` identifies that secret.
  uint64_t users = 0, passwords = 0, key = 0, functions = 0, options = 0;
  // The first version since which some node has always been running. See server/cluster/settings/entries.h.
  uint64_t live_since = 0;

  bool in_use() const { return pending || stamp.version != 0; }
  bool operator==(const SettingsReport&) const = default;
};

// Node flags with the bus protocol's bit values (Redis Cluster bus, flags field).
enum NodeFlag : uint16_t {
  kPrimary = 1,
  kReplica = 2,
  kPfail = 4,
  kFail = 8,
  kMyself = 16,
  kHandshake = 32,
  kNoAddress = 64,
  kMeet = 128,
  kMigrateTo = 256,
  kNoFailover = 512,
  kExtensionsSupported = 1024,
};

}  // namespace tessera::cluster

template <>
struct std::hash<tessera::cluster::NodeId> {
  size_t operator()(const tessera::cluster::NodeId& id) const noexcept {
    return std::hash<std::string_view>()(id.view());
  }
};
