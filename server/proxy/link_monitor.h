// Finds the nodes that do not respond on their links, whatever the cluster bus says of them.
//
// An entry node closes a link that leaves a probe unanswered for long. It probes a link after a second of silence if
//   - a request waits on the link,
//   - a client listens for messages, events or invalidations that the other node may send,
//   - the other node is late on the bus, or
//   - the entry nodes disagree on the number of shards that are out of reach.
// Apart from that it probes one shard per second, so that the cost of an idle node does not grow with the cluster. Each
// node reports its PeerState to the entry nodes whenever that changes.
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
  explicit LinkMonitor(Proxy& proxy);

  // This node sends a message or an invalidation, which a broken link would lose.
  void OnPublish();
  // Sends this node's state to the entry nodes that lack it.
  void Report();
  void OnPeerState() { is_idle_ = false; }
  // Whether CheckLinks can wait for a second, unless a client has work.
  bool is_idle() const { return is_idle_ && !state_.is_publishing(); }
  // CheckLinks follows Cron, or is left out.
  void Cron();
  void CheckLinks(bool has_listeners);

 private:
  void ChooseShardToProbe();
  void WatchSilence(OutboundLink& link, bool is_needed);
  // Returns true once, when this node may be missing the messages of a node that is alive.
  bool WatchBus(OutboundLink& link, const cluster::NodeView* node);
  void CompareWithOthers();
  void CountImportedKeys();

  Proxy& proxy_;
  const CommandRow* const import_command_;
  PeerState state_, reported_;
  bool is_idle_ = false;
  bool others_disagree_ = false;  // on PeerState::missing_shards
  int64_t last_run_ms_ = 0, next_choice_ms_ = 0;
  int64_t elapsed_ms_ = 0;  // between the last two calls of Cron
  // These count only the time in which this node has run.
  int64_t quiet_ms_ = 0, worse_ms_ = 0;
  std::string cut_off_reason_;  // empty unless it is cut off
};

}  // namespace tessera::proxy
