// Drops a TEMPORARY index with its documents when nobody has queried it or added to it for its time.
//
// Only a primary keeps the time, so it starts again after a restart or a failover. The drop is an ordinary command in
// a local session, which waits for pauses and is propagated. In a cluster, the primary with the lowest id sends it
// after all other primaries have confirmed that the index is idle there too:
//
//   FT._VERSIONS node-id "IDLE index"  ->  1 or 0
//   FT.DROPINDEX index _IFEXPIRED
//
// Loop thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "server/cluster/shards/shards.h"
#include "server/search/indexes/catalog.h"

namespace tessera::search {

inline constexpr std::string_view kIsIdleQuestion = "IDLE ", kIfExpiredOption = "_IFEXPIRED";

class TemporaryIndexes {
 public:
  TemporaryIndexes(Services& services, Catalog& catalog);

  // A query uses the index.
  void Touch(const LiveIndex& live);
  bool IsIdle(std::string_view name);
  // Of a temporary index, by this node's own clock.
  int64_t SecondsLeft(const LiveIndex& live) const;
  // Whether this node has decided to drop the index. A later index of the same name has not expired.
  bool HasExpired(const LiveIndex& live) const;

 private:
  struct Watch {
    std::weak_ptr<LiveIndex> live;
    uint64_t last_sequence = 0;
    int64_t used_ms = 0, next_attempt_ms = 0;
    std::unique_ptr<shards::Call> question;
    std::unique_ptr<shards::LocalCall> drop;
  };

  void Tick();
  void AskOtherPrimaries(const std::string& name, Watch& watch);
  void Drop(const std::string& name, Watch& watch);
  int64_t now_ms() const;

  Services& services_;
  Catalog& catalog_;
  std::map<std::string, Watch, std::less<>> watches_;
};

}  // namespace tessera::search
