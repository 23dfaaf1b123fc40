#include "cluster/membership/joining.h"

#include <algorithm>
#include <utility>

namespace tessera::cluster {
namespace {

constexpr Millis kJoiningMaxMs = 1000;

}  // namespace

bool Joining::IsOverdue() const { return view_.now < since_ms_ || view_.now - since_ms_ >= kJoiningMaxMs; }

bool Joining::IsRecent() const {
  return joined_ms_ != 0 && view_.now >= joined_ms_ && view_.now - joined_ms_ < view_.options.node_timeout_ms;
}

bool Joining::Start() {
  const NodeView& me = view_.me();
  const auto is_peer = [&me](const NodeView* node) { return node != &me && !InHandshake(*node); };
  if (!IsPrimary(me) || std::ranges::any_of(view_.nodes.all(), is_peer)) return false;
  since_ms_ = view_.now;
  if (std::exchange(known_before_, true) && me.slot_count != 0) return false;
  joined_ms_ = view_.now;
  return true;
}

}  // namespace tessera::cluster
