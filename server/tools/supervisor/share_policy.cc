#include "server/tools/supervisor/share_policy.h"

#include <algorithm>

namespace tessera::tools::supervisor {
namespace {

double KeptBy(const NodeLoad& node) {
  return node.fills_any_share ? std::min(node.used, node.by_slots) + node.gaps : node.used + node.gaps;
}

double WeightOf(const NodeLoad& node) { return node.lacks_slots ? 8 : 1; }

}  // namespace

std::vector<double> DivideMemory(std::span<const NodeLoad> nodes, double sum) {
  double kept = 0, weights = 0;
  for (const NodeLoad& node : nodes) {
    kept += KeptBy(node);
    weights += WeightOf(node);
  }
  // Without any free memory, no slot could move.
  constexpr double kFreeMin = 0.04;
  const double free = std::max(sum - kept, kFreeMin), scale = kept > sum - free ? (sum - free) / kept : 1;
  std::vector<double> shares;
  shares.reserve(nodes.size());
  for (const NodeLoad& node : nodes) shares.push_back(KeptBy(node) * scale + free * WeightOf(node) / weights);
  return shares;
}

}  // namespace tessera::tools::supervisor
