// The memory of a node as the plan of a declared shape sees it. It also keeps imports from causing evictions: the plan
// knows only the average size of a slot. Owned by ShapeShell; loop thread.
#pragma once

#include <cstdint>
#include <optional>

#include "cluster/shape/agent.h"
#include "server/execution/services.h"

namespace tessera {

class ShapeMemory {
 public:
  explicit ShapeMemory(Services& services) : services_(services) {}

  void Describe(cluster::shape::Local& local) const;
  // The node is above its limit. Ends its imports, and returns true while their memory is being freed.
  bool FreeImports(int64_t now_ms);

 private:
  struct Overflow {
    uint64_t limit_bytes;
    int64_t freed_ms;
  };

  bool EvictsForImports() const;

  Services& services_;
  std::optional<Overflow> overflow_;  // the last one
};

}  // namespace tessera
