// The groups that a declared shape keeps together. The coordinator changes them, and every node saves a copy.
//
// A group only grows while its slots are in use. So a slot that is used with two others in turn does not move back and
// forth between them: all three end on one shard.
#pragma once

#include <compare>
#include <cstdint>
#include <map>

#include "cluster/colocation/groups.h"

namespace tessera::cluster::colocation {

inline constexpr Millis kKeptUnusedMs = Millis{48} * 3'600'000;

// Of two copies, the greater is the newer.
struct KeptGroups {
  uint64_t version = 0;
  Groups groups = {};  // without rates

  auto operator<=>(const KeptGroups&) const = default;
};

// The coordinator's part. A new coordinator counts the time without use from zero.
class GroupKeeper {
 public:
  // Adds the busy groups among those that the nodes have counted, and drops the slots that have long been unused.
  void Update(Millis now, Groups counted, KeptGroups& kept);

 private:
  std::map<Slot, Millis> used_ms_;
};

}  // namespace tessera::cluster::colocation
