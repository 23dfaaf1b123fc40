// Finds out whether a request with keys of several slots can run in place: on one shard, as an ordinary command,
// without locks or copies. The shard checks that again, and replies kCrossShardError otherwise.
#pragma once

#include <optional>
#include <vector>

#include "server/proxy/outbound_links.h"
#include "server/proxy/rules.h"

namespace tessera::proxy {

class Proxy;

class OneShard {
 public:
  explicit OneShard(Proxy& proxy);

  void AddKeys(const CommandRow& row, Argv argv);
  void AddSlot(cluster::Slot slot);
  // Null if the request needs several shards, or has no keys.
  const OutboundLink* node() const { return needs_several_ ? nullptr : node_; }
  // Counts the request, and returns a slot by which to send it. It must have a node.
  int Conclude();

 private:
  Proxy& proxy_;
  std::vector<cluster::Slot> slots_;
  const OutboundLink* node_ = nullptr;
  bool needs_several_ = false;
};

}  // namespace tessera::proxy
