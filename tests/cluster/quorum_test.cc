#include "cluster/membership/quorum.h"

#include <gtest/gtest.h>

#include <deque>

namespace tessera::cluster {
namespace {

class QuorumTest : public testing::Test {
 protected:
  NodeView& Add(uint16_t flags, int slots, Millis answered_ms) {
    NodeView& node = storage_.emplace_back();
    node.flags = flags;
    node.slot_count = slots;
    node.answered_ms = answered_ms;
    nodes_.push_back(&node);
    return node;
  }
  Quorum quorum() const { return Quorum(nodes_, voters_); }
  Millis Answered() const {
    return quorum().MajorityValue([](const NodeView& node) { return node.answered_ms; });
  }
  bool AnsweredSince(Millis ms) const {
    return quorum().Count([ms](const NodeView& node) { return node.answered_ms >= ms; }).reached();
  }

  Voters voters_;

 private:
  std::deque<NodeView> storage_;
  std::vector<NodeView*> nodes_;
};

TEST_F(QuorumTest, OnlyPrimariesWithSlotsVoteByDefault) {
  Add(kReplica, 0, 90);
  Add(kPrimary, 0, 90);
  EXPECT_TRUE(quorum().empty());
  EXPECT_FALSE(AnsweredSince(0));
  Add(kPrimary, 1, 10);
  EXPECT_EQ(quorum().majority(), 1);
  EXPECT_EQ(Answered(), 10);
}

TEST_F(QuorumTest, HalfIsNoMajority) {
  for (const Millis answered_ms : {40, 10, 30, 20}) Add(kPrimary, 1, answered_ms);
  EXPECT_EQ(quorum().majority(), 3);
  EXPECT_EQ(Answered(), 20);
  EXPECT_TRUE(AnsweredSince(20));
  EXPECT_FALSE(AnsweredSince(21));
}

}  // namespace
}  // namespace tessera::cluster
