#include "server/tools/supervisor/share_policy.h"

#include <algorithm>

namespace tessera::tools::supervisor {
namespace {

// Without any free memory, no slot could move.
constexpr double kFreeMin = 0.04;
// Nodes that evict leave more, because writes fill a target's free memory too.
constexpr double kFreeInCache = 2 * kFreeMin;

// The usage of a node that evicts follows its share. If the share followed the usage too, both would keep falling.
double KeptBy(const NodeLoad& node, double all_by_slots, double sum) {
  if (!node.fills_any_share) return node.used + node.gaps;
  const double by_slots = node.by_slots / std::max(all_by_slots, 1.0);  // surplus replicas still hold their data
  return std::min(by_slots + node.gaps, by_slots * (sum - kFreeInCache));
}

double WeightOf(const NodeLoad& node) { return node.lacks_slots ? 8 : 1; }

}  // namespace

std::vector<double> DivideMemory(std::span<const NodeLoad> nodes, double sum) {
  double all_by_slots = 0, kept = 0, weights = 0;
  for (const NodeLoad& node : nodes) all_by_slots += node.by_slots;
  for (const NodeLoad& node : nodes) {
    kept += KeptBy(node, all_by_slots, sum);
    weights += WeightOf(node);
  }
  const double free = std::max(sum - kept, kFreeMin), scale = kept > sum - free ? (sum - free) / kept : 1;
  std::vector<double> shares;
  shares.reserve(nodes.size());
  for (const NodeLoad& node : nodes)
    shares.push_back(KeptBy(node, all_by_slots, sum) * scale + free * WeightOf(node) / weights);
  return shares;
}

}  // namespace tessera::tools::supervisor
