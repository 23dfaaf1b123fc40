#include "cluster/slots/epoch_collision.h"

#include <algorithm>

namespace tessera::cluster {
namespace {

constexpr int kSupersededTimeouts = 2;

}  // namespace

bool EpochCollision::ShouldRaiseEpoch(const NodeView& other, bool joined_recently) {
  const NodeView& me = view_.me();
  if (!IsPrimary(me) || !IsPrimary(other) || other.config_epoch != me.config_epoch || other.id < me.id) return false;
  // In a group only the primary's epoch matters. A claim with a greater epoch replaces this node, even if only the
  // header of a message has shown it so far.
  const auto replaces = [&me](const NodeView* node) {
    return node->claims_slots && node->config_epoch > me.config_epoch;
  };
  if (view_.options.in_group() && (me.slot_count == 0 || std::ranges::any_of(view_.nodes.all(), replaces)))
    return false;
  if (superseded_ms_ != 0 && view_.now - superseded_ms_ <= view_.options.node_timeout_ms * kSupersededTimeouts)
    return false;
  if (other_ != other.id || epoch_ != me.config_epoch) {
    other_ = other.id;
    epoch_ = me.config_epoch;
    seen_ms_ = view_.now;
  }
  // In a shape, a node gets a new epoch with its first slots. Each earlier one would only make all nodes save.
  if (me.slot_count == 0) return !view_.options.has_shape;
  // A successor by TAKEOVER ignores the lease, but a majority that answers newer pings would report it.
  if (!joined_recently && (lease_.MayBeReplaced() || !lease_.MajorityAnsweredSince(seen_ms_ + 1))) return false;
  // A node that joins with slots may not have met their real owner yet.
  return std::ranges::none_of(view_.nodes.all(), [&me](const NodeView* node) {
    return node != &me && node->data_received_ms == 0 && !node->is(kReplica | kPfail | kFail);
  });
}

Millis EpochCollision::AnswersNeededSinceMs() const {
  const bool collides = epoch_ == view_.me().config_epoch && view_.now - seen_ms_ < view_.options.node_timeout_ms;
  return collides ? seen_ms_ + 1 : 0;
}

}  // namespace tessera::cluster
