// Keeps an element for the client that has waited for it. A client that is blocked on several slots is only woken, and
// needs a few round trips to take its element. Its claim lasts until then, so no other client is woken for the same
// element, and none that comes later takes it first. A claim gives no right: the locks decide who gets an element.
// Owned by TransactionShell; loop thread.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/clients/held_requests.h"
#include "server/execution/context.h"
#include "server/execution/footprint.h"

namespace tessera {
class BlockedKeys;
class Dispatcher;
}  // namespace tessera

namespace tessera::transactions {

class Claims {
 public:
  Claims(store::Keyspace& keyspace, const Dispatcher& dispatcher, BlockedKeys& blocked_keys, HeldRequests& held)
      : keyspace_(keyspace), dispatcher_(dispatcher), blocked_keys_(blocked_keys), held_(held) {}

  bool empty() const { return claims_.empty(); }
  // Returns false if `elements` other clients have a claim. `group` is empty unless the key is a stream.
  bool Add(const Session& session, std::string_view key, std::string_view group, uint64_t elements);
  // The client has made its attempt, or has gone.
  void End(uint64_t session_id);
  // For clients whose entry node has stalled.
  void EndOlderThan(int64_t mono_us);

  bool AreAllTaken(int db, std::string_view key) const;
  // A request that could remove a claimed element waits for the present claims, but not for later ones.
  std::optional<Obstacle> ObstacleTo(const Session& session, const Footprint& footprint);

 private:
  struct Place {
    int db;
    std::string key, group;
    auto operator<=>(const Place&) const = default;
  };
  struct Claim {
    Place place;
    int64_t since_us;
    std::set<uint64_t> held_back = {};
  };

  store::Keyspace& keyspace_;
  const Dispatcher& dispatcher_;
  BlockedKeys& blocked_keys_;
  HeldRequests& held_;
  std::unordered_map<uint64_t, Claim> claims_;  // by session
  std::map<Place, std::vector<uint64_t>> claimants_;
  std::set<uint64_t> has_waited_;  // sessions
};

}  // namespace tessera::transactions
