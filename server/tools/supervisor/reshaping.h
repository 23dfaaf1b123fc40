// Follows the cluster from the start of its nodes until it has its shape. The nodes move the slots by themselves. This
// class moves the memory with them, and then removes the surplus nodes.
//
// Each step relies only on what the nodes report at that moment, so the supervisor may be killed at any time.
#pragma once

#include "server/memory/container_memory.h"
#include "server/tools/supervisor/memory_balancer.h"
#include "server/tools/supervisor/node_client.h"
#include "server/tools/supervisor/node_process.h"

namespace tessera::tools::supervisor {

class Reshaping {
 public:
  Reshaping(const Setup& setup, ClusterDirectory& directory, MemoryShares& memory, NodeProcesses& nodes)
      : setup_(setup),
        directory_(directory),
        nodes_(nodes),
        client_(setup, directory),
        memory_(setup, directory, memory, client_),
        loads_in_order_(!memory.are_equal() && ReadContainerMemory().limit_bytes != 0) {}

  // Takes the steps that are possible now. Returns the reason to call it again, or nothing when all is done.
  Error Advance();
  // The AOF of a node still has the slots that it has given away, so the node needs its former memory while it loads.
  // In a container, such nodes therefore load one at a time, and before the others.
  bool loads_in_order() const { return loads_in_order_; }
  bool MayStart(int number);

 private:
  static constexpr int kSilenceS = 10;

  bool HasLoaded(int number);
  Error CheckPlan();
  Error CheckDrained(const std::vector<int>& surplus);
  Error RemoveSurplusNodes();

  const Setup& setup_;
  ClusterDirectory& directory_;
  NodeProcesses& nodes_;
  NodeClient client_;
  MemoryBalancer memory_;
  const bool loads_in_order_;
  Deadline silence_{kSilenceS};  // since the last node has started
};

}  // namespace tessera::tools::supervisor
