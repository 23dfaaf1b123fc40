// Finds the nodes that do not respond on their links, whatever the cluster bus says of them.
//
// An entry node probes each idle link once a second, and closes one that stays silent. Each node reports its PeerState
// to the entry nodes whenever that changes.
//
// An entry node is cut off, and not ready, if another one reaches more shards. So a shard that is down for all makes no
// node unready, and the node that reaches the most shards always stays ready. Owned by Proxy; loop thread.
#pragma once

#include <cstdint>
#include <string>

#include "server/proxy/outbound_links.h"

namespace tessera::proxy {

class Proxy;

class LinkMonitor {
 public:
  explicit LinkMonitor(Proxy& proxy) : proxy_(proxy) {}

  // This node sends a message or an invalidation, which a broken link would lose.
  void OnPublish();
  // Sends this node's state to the entry nodes that lack it.
  void Report();
  void Cron();

 private:
  void WatchSilence(OutboundLink& link, int64_t elapsed_ms);
  // Returns true once, when this node may be missing the messages of a node that is alive.
  bool WatchBus(OutboundLink& link, int64_t elapsed_ms);
  void CompareWithOthers(int64_t elapsed_ms);
  void CountImportedKeys();

  Proxy& proxy_;
  PeerState state_;
  int64_t last_run_ms_ = 0;
  // These count only the time in which this node has run.
  int64_t quiet_ms_ = 0, worse_ms_ = 0;
  std::string cut_off_reason_;  // empty unless it is cut off
};

}  // namespace tessera::proxy
