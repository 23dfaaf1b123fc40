#include "cluster/failover/disk_failover.h"

#include <algorithm>
#include <utility>

#include "cluster/bus/message.h"

namespace tessera::cluster {

void DiskFailover::Observe(Millis now, Millis node_timeout_ms, const NodeView& me, NodeSpan nodes,
                           Millis disk_wait_ms) {
  const auto has_expired = [now](const auto& entry) { return entry.second <= now; };
  std::erase_if(failing_until_ms_, has_expired);
  std::erase_if(slow_until_ms_, has_expired);
  for (const NodeView* node : nodes) {
    if (node->copy.disk_fails) failing_until_ms_[node->id] = now + kDistrustTimeouts * node_timeout_ms;
    if (node->copy.disk_slow) slow_until_ms_[node->id] = now + kDistrustTimeouts * node_timeout_ms;
  }
  disk_hangs_ = disk_wait_ms >= kHungTimeouts * node_timeout_ms;
  if (!ServesSlots(me) || !me.copy.disk_fails) {
    next_request_ms_ = 0;
    asked_.clear();
  } else if (next_request_ms_ == 0) {
    next_request_ms_ = now + std::max<Millis>(node_timeout_ms - disk_wait_ms, 0);
  }
}

bool DiskFailover::IsEligible(const NodeView& node, const NodeView& me) const {
  const bool can_do_better = !failing_until_ms_.contains(node.id) && (disk_hangs_ || !slow_until_ms_.contains(node.id));
  return node.primary == me.id && node.outbound_connected && !node.is(kPfail | kFail | kNoFailover) &&
         (node.abilities & kTakesOverWhenAsked) != 0 && node.copy.state == CopyState::kCurrent && can_do_better;
}

const NodeView* DiskFailover::NextSuccessor(Millis now, Millis node_timeout_ms, const NodeView& me, NodeSpan nodes) {
  if (next_request_ms_ == 0 || now < next_request_ms_) return nullptr;
  const auto rank = [this](const NodeView* node) { return std::pair(!asked_.contains(node->id), node->copy.offset); };
  const NodeView* best = nullptr;
  for (const NodeView* node : nodes)
    if (IsEligible(*node, me) && (best == nullptr || rank(node) > rank(best))) best = node;
  if (best == nullptr) return nullptr;
  if (asked_.contains(best->id)) asked_.clear();
  asked_.insert(best->id);
  next_request_ms_ = now + node_timeout_ms;
  return best;
}

}  // namespace tessera::cluster
