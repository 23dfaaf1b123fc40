#include "cluster/copies/restart.h"

#include <algorithm>

namespace tessera::cluster {
namespace {

bool HasMore(const Copy& copy, const LoadedFiles& files) {
  const bool of_this_shard = copy.state == CopyState::kRestored || copy.state == CopyState::kBehind;
  const bool counts = copy.state == CopyState::kCurrent || (files.blank() && of_this_shard && !copy.leftover);
  return counts && files.offset && copy.offset > *files.offset;
}

}  // namespace

bool IsOutOfReach(const ClusterView& view, const NodeView& node) {
  constexpr Millis kFirstPongMs = 500;
  if (!node.is(kPfail | kFail)) return false;
  const Millis news_ms = std::max(node.created_ms, Suspected(node) ? node.data_received_ms : 0);
  return node.gone || view.now - news_ms > kFirstPongMs;
}

bool MayHaveUnlistedReplica(const ClusterView& view) {
  return std::ranges::any_of(view.nodes.all(), [&view](const NodeView* node) {
    const bool may_answer = !node->gone && !node->is(kHandshake) && !IsOutOfReach(view, *node);
    return node != &view.me() && node->slot_count == 0 && node->data_received_ms == 0 && may_answer;
  });
}

CopyComparison CompareWithReplicas(const NodeView& primary, const LoadedFiles& files,
                                   const std::map<NodeId, NodeView>& nodes) {
  CopyComparison result;
  for (const auto& [id, node] : nodes) {
    const bool silent = node.data_received_ms == 0 || node.gone || node.is(kPfail | kFail);
    if (node.primary != primary.id) {
      result.will_follow |= files.offset && id != primary.id && node.shard_id == primary.shard_id &&
                            node.slot_count == 0 && !node.is(kPfail | kFail | kNoFailover) &&
                            (!node.gone || files.blank());
      continue;
    }
    // A replica whose process has ended (`gone`) can only come back with its files.
    result.histories_part |= silent ? !node.gone : node.copy.offset > files.offset.value_or(0);
    if (node.is(kNoFailover)) continue;
    if (silent) {
      result.all_answered = false;
      result.answer_expected |= files.offset && !node.is(kPfail | kFail) && (!node.gone || files.blank());
    } else if (node.copy.state == CopyState::kLoading || (node.copy.state == CopyState::kStarting && files.blank())) {
      result.all_answered = false;
      result.answer_expected = true;
    } else if (HasMore(node.copy, files) && (result.longer == nullptr || IsBetter(node.copy, result.longer->copy))) {
      result.longer = &node;
    }
  }
  return result;
}

}  // namespace tessera::cluster
