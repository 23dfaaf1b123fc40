// Each node's share of maxmemory, of the container's memory, and of the disk space for cold values.
//
// The shares are equal, except while the number of nodes changes (share_policy.h). A node may then hold more than its
// final share, and must not evict those keys after a restart. So each node has two files: its present share, and a
// divisor, which is the lowest number of nodes since the cluster last had its shape.
#pragma once

#include <map>
#include <optional>

#include "server/tools/supervisor/cluster_directory.h"
#include "server/tools/supervisor/setup.h"

namespace tessera::tools::supervisor {

// The values of maxmemory-share, container-share and tiering-max-size.
struct NodeShares {
  config::Share maxmemory, container;
  uint64_t disk_bytes = 0;
};

class MemoryShares {
 public:
  MemoryShares(const Setup& setup, ClusterDirectory& directory) : setup_(setup), directory_(directory) {}

  // Call it when all nodes have their directories, and before they start.
  Error Prepare();
  NodeShares Of(int number) const;
  NodeShares Equal() const;

  // ---- maxmemory for all nodes together; 0 is no limit
  uint64_t Maxmemory() const;
  // It must replace the value that an earlier CONFIG SET has shared among the nodes.
  std::optional<uint64_t> pending_maxmemory() const { return pending_maxmemory_; }
  Error OnMaxmemoryShared();

  // ---- while the number of nodes changes
  bool are_equal() const { return fractions_.empty(); }
  // The fractions are of these bytes. They add up to more than 1 if the container allows, because a full node takes no
  // slots.
  uint64_t DividedBytes() const;
  double SumOfFractions() const;
  double FractionOf(int number) const { return fractions_.at(number); }
  Error SetFraction(int number, double fraction);
  // Call it when the cluster has its shape.
  Error Equalise();

 private:
  std::optional<uint64_t> SharedMaxmemory() const;
  Error FindPendingMaxmemory(int nodes_before);

  const Setup& setup_;
  ClusterDirectory& directory_;
  std::map<int, int> divisors_;  // by node number
  std::map<int, double> fractions_;
  std::optional<uint64_t> pending_maxmemory_;
};

}  // namespace tessera::tools::supervisor
