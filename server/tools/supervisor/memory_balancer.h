// Sends the nodes their shares of the memory, and keeps these up to date while slots move.
#pragma once

#include <vector>

#include "server/tools/supervisor/memory_shares.h"
#include "server/tools/supervisor/node_client.h"
#include "server/tools/supervisor/share_policy.h"

namespace tessera::tools::supervisor {

class MemoryBalancer {
 public:
  MemoryBalancer(const Setup& setup, const ClusterDirectory& directory, MemoryShares& shares, NodeClient& client)
      : setup_(setup), directory_(directory), shares_(shares), client_(client) {}

  // Call it regularly until the cluster has its shape, and then Finish.
  Error Step(const std::vector<int>& numbers);
  Error Finish();

 private:
  Error ShareMaxmemory(const std::vector<int>& numbers);
  Error ReadLoads(const std::vector<int>& numbers, std::vector<NodeLoad>& loads);
  Error RewriteLogs();
  Error Send(int number, const NodeShares& shares);

  const Setup& setup_;
  const ClusterDirectory& directory_;
  MemoryShares& shares_;
  NodeClient& client_;
  bool is_finishing_ = false;
  int last_rewritten_ = 0;  // the number of a node
};

}  // namespace tessera::tools::supervisor
