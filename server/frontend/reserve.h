// The connections beyond maxclients. They let nodes and operators in while clients hold every place.
//
// A new connection does not show who it is, so its commands decide. The first ordinary command ends it with Redis's
// error. Each use has places of its own, and when they are taken, the connection that has been idle longest makes room.
// So clients that stay silent, or only log in or run INFO, keep nobody out.
//
// Owned by Frontend; loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/execution/services.h"

namespace tessera {

class Connection;
class Session;

// A connection only moves up.
enum class ReserveUse : uint8_t {
  kSilent,    // no command yet
  kGreeting,  // AUTH and the like
  kOperator,  // commands that inspect or administer the server
  kNode,      // replication, migration and the internal commands; from then on it may run any command
};

// Nothing for an ordinary command.
std::optional<ReserveUse> ReserveUseOf(const Services& services, const Session& session,
                                       std::span<const std::string_view> argv);

// How many sockets a part of the reserve may have. All shrink if the limit on open files is low.
struct ReserveSizes {
  explicit ReserveSizes(const config::Config& config);
  size_t of(ReserveUse use) const;
  size_t before_handshake() const;
  size_t in_handshake() const;

 private:
  size_t Scaled(int64_t wanted) const;
  int64_t files_;
};

class ConnectionReserve {
 public:
  struct Entry {
    Connection* connection;
    std::string ip;
    ReserveUse use = ReserveUse::kSilent;
    uint64_t received_bytes = 0;  // at the last Cron
    int idle_crons = 0;
  };

  size_t size() const { return entries_.size(); }
  size_t CountOf(ReserveUse use) const;
  // The result is valid until the next Add or Remove.
  Entry& EntryOf(const Connection& connection);
  // Null if all connections of this use are at work.
  Connection* FindLongestIdle(ReserveUse use) const;
  void Add(Connection& connection, std::string ip) { entries_.push_back({&connection, std::move(ip)}); }
  void Remove(const Connection& connection);
  // Call it every 100 ms. Returns the connections that have taken too long to show a use.
  std::vector<Connection*> Cron();

 private:
  std::vector<Entry> entries_;
};

}  // namespace tessera
