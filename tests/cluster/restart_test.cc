// What a restarted primary concludes from the other nodes' reports.
#include "cluster/copies/restart.h"

#include <gtest/gtest.h>

namespace tessera::cluster {
namespace {

// The primary was elected just before it restarted, so its sibling still follows the old primary.
TEST(CompareWithReplicas, ExpectsASiblingThatHasNotHeardOfTheElection) {
  std::map<NodeId, NodeView> nodes;
  const auto add = [&](char digit, uint16_t flags) -> NodeView& {
    const NodeId id(std::string(NodeId::kLength, digit));
    NodeView& node = nodes[id];
    node.id = id;
    node.shard_id = NodeId(std::string(NodeId::kLength, '5'));
    node.flags = flags;
    return node;
  };
  NodeView& primary = add('a', kMyself | kPrimary);
  primary.slot_count = 1;
  const NodeView& old_primary = add('b', kPrimary | kFail);
  NodeView& sibling = add('c', kReplica);
  sibling.primary = old_primary.id;
  sibling.data_received_ms = 1;
  sibling.copy = {.state = CopyState::kCurrent, .offset = 100};
  const LoadedFiles blank = {.offset = 0};
  EXPECT_TRUE(CompareWithReplicas(primary, blank, nodes).will_follow);

  sibling.primary = primary.id;
  sibling.copy.state = CopyState::kBehind;
  EXPECT_FALSE(CompareWithReplicas(primary, blank, nodes).will_follow);
  EXPECT_EQ(CompareWithReplicas(primary, blank, nodes).longer, &sibling);

  sibling.primary = old_primary.id;
  sibling.shard_id = sibling.id;
  EXPECT_FALSE(CompareWithReplicas(primary, blank, nodes).will_follow);
}

}  // namespace
}  // namespace tessera::cluster
