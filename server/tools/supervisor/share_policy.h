// Divides the memory among the nodes while slots move. A pure function.
//
// A node keeps what it uses, so no key is evicted for the change. Most of the rest goes to the nodes that still lack
// slots. The shares thus follow the data, and their sum stays the same. A node that would fill any share gets one in
// proportion to its slots.
#pragma once

#include <span>
#include <vector>

namespace tessera::tools::supervisor {

// The numbers are fractions of the memory for all nodes.
struct NodeLoad {
  double used = 0;
  double gaps = 0;               // of its allocator, which count against its part of a container
  double by_slots = 0;           // its share if all slots and copies were equal
  bool lacks_slots = false;      // for the new shape
  bool fills_any_share = false;  // a cache under writes, or a node with tiering-dir
};

std::vector<double> DivideMemory(std::span<const NodeLoad> nodes, double sum);

}  // namespace tessera::tools::supervisor
