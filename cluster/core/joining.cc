// How a node gets into a cluster, by a CLUSTER MEET here or of somebody else: within a few exchanges of messages, so
// that an operator's next command finds a node that everybody knows and that serves.
//
// A node that knows nobody is told of everybody by whoever it meets. It dials them all at once and says MEET itself;
// each dials back. When all have, and answer, the joining is over (it is after a second in any case), and the node
// tells them so. CLUSTER MEET is answered then. A Redis node tells of a few others at a time, and each of those of some
// more; as a newcomer it does not go round by itself, and whoever it met tells the others of it.
//
// Who joins without slots, or with slots that it was given before anybody knew it, has nothing that somebody could have
// taken over: it need not wait for news of a successor before it serves. That holds for a node timeout, the time that
// the others need to find it failing.
#include <algorithm>

#include "cluster/core/core_impl.h"

namespace tessera::cluster {
namespace {

constexpr Millis kJoiningMaxMs = 1000;

}  // namespace

void Core::Impl::StartJoining() {
  const bool alone =
      std::all_of(nodes.begin(), nodes.end(), [&](const auto& e) { return &e.second == me || InHandshake(e.second); });
  if (!alone || !IsPrimary(*me)) return;
  joining_since_ms = now;
  if (me->slot_count == 0 || !known_before) {  // else it may have begun a moment ago
    joined_ms = now;
    minority_since_ms = 0;  // alone and without slots it belonged to no majority, but was not cut off from one
  }
  known_before = true;
}

void Core::Impl::CheckJoining() {
  const bool over = now < joining_since_ms || now - joining_since_ms >= kJoiningMaxMs;
  if (!over && !KnownToAll()) return;
  joining_since_ms = 0;
  BroadcastPong(PongTo::kEverybody);
}

bool Core::Impl::JoinedRecently() const {
  return joined_ms && now >= joined_ms && now - joined_ms < options.node_timeout_ms;
}

// Links lead both ways, and what either side says on them is believed.
bool Core::Impl::KnownToAll() const {
  return std::all_of(nodes.begin(), nodes.end(), [&](const auto& entry) {
    const NodeView& node = entry.second;
    if (&node == me || node.is(kNoAddress | kPfail | kFail)) return true;
    if (InHandshake(node) || !node.outbound_connected || !node.inbound || !node.answered_ms) return false;
    const Link& link = links.at(node.outbound);
    return !(link.abilities & kProvesItself) || ProofsExchanged(link);
  });
}

std::vector<const NodeView*> Core::Impl::Everybody() const {
  std::vector<const NodeView*> all;
  for (const auto& [id, node] : nodes) all.push_back(&node);
  return all;
}

bool Core::Acquainted() const {
  const auto joins = [](const auto& entry) { return (entry.second.abilities & kJoining) != 0; };
  return !impl_->joining_since_ms && impl_->KnownToAll() && std::none_of(nodes().begin(), nodes().end(), joins);
}

}  // namespace tessera::cluster
