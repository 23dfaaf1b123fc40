#include <fmt/format.h>
#include <gtest/gtest.h>

#include "cluster/bus/in_sync_records.h"
#include "cluster/core.h"
#include "cluster/sync/in_sync_set.h"

namespace tessera::cluster {
namespace {

class InSyncSetTest : public testing::Test {
 protected:
  using Ids = std::vector<NodeId>;

  // One tick of 100 ms, with a node timeout of a second.
  void Tick(ReplicationOffset own, std::vector<Confirmations::Replica> replicas) {
    set_.Update(100, 1000, options_, {own, std::move(replicas)}, [](const NodeId&) { return true; });
  }
  void Record(bool candidate = false) {
    set_.OnRecorded([candidate](const NodeId&) { return candidate; });
  }

  const NodeId a_{std::string(40, 'a')}, b_{std::string(40, 'b')};
  InSyncOptions options_ = {.target = -1, .min = 0};
  InSyncSet set_;
};

TEST_F(InSyncSetTest, WritesWaitForAReplicaBeforeItIsPublished) {
  Tick(100, {{a_, 1, 50}});
  EXPECT_EQ(set_.Required(), Ids());
  Tick(200, {{a_, 1, 100}});
  EXPECT_EQ(set_.Required(), Ids{a_});
  EXPECT_TRUE(set_.Published().empty()) << "writes up to 200 may be committed without it";
  Tick(300, {{a_, 1, 200}});
  EXPECT_EQ(set_.Published(), (InSyncMembers{{a_, 1}}));
  EXPECT_FALSE(set_.HasResponsive(1));
  Record();
  EXPECT_TRUE(set_.HasResponsive(1));
}

TEST_F(InSyncSetTest, ASilentReplicaIsRequiredUntilItsRemovalIsRecorded) {
  Tick(0, {{a_, 1, 0}});
  for (int i = 0; i < 5; ++i) Tick(100, {{a_, 1, 0}});
  EXPECT_EQ(set_.Published(), (InSyncMembers{{a_, 1}}));
  Tick(100, {{a_, 1, 0}});
  EXPECT_EQ(set_.Published(), (InSyncMembers{{a_, kLeavingMember}}));
  EXPECT_EQ(InSyncSet(set_.Published()).Leaving(), Ids{a_}) << "after a restart";
  EXPECT_EQ(set_.Required(), Ids{a_});
  Record(/*candidate=*/true);
  EXPECT_EQ(set_.Required(), Ids{a_});
  Record();
  EXPECT_EQ(set_.Required(), Ids());
}

TEST_F(InSyncSetTest, NoAdmissionCountsWhileAMemberMayHaveWon) {
  Tick(0, {{a_, 1, 0}});
  Record();
  Tick(0, {{a_, 1, 0}, {b_, 1, 0}});
  Record(/*candidate=*/true);
  EXPECT_EQ(set_.Recorded(), Ids{a_});
  Record();
  EXPECT_EQ(set_.Recorded(), (Ids{a_, b_}));
}

TEST_F(InSyncSetTest, KeepsTheMinimumAndReplacesAMemberWithASpare) {
  options_ = {.target = 1, .min = 1};
  Tick(0, {{a_, 1, 0}, {b_, 1, 0}});
  Record();
  EXPECT_EQ(set_.Recorded(), Ids{a_});
  Tick(0, {});
  EXPECT_EQ(set_.Published(), (InSyncMembers{{a_, 1}}));
  EXPECT_FALSE(set_.HasResponsive(1));
  Tick(0, {{b_, 1, 0}});
  EXPECT_EQ(set_.Published(), (InSyncMembers{{a_, kLeavingMember}, {b_, 1}}));
}

TEST_F(InSyncSetTest, ARestartedMemberHasToCatchUpAgain) {
  Tick(100, {{a_, 1, 100}});
  Tick(100, {{a_, 2, 0}});
  EXPECT_EQ(set_.Published(), (InSyncMembers{{a_, 1}}));
  Tick(100, {{a_, 2, 100}});
  EXPECT_EQ(set_.Published(), (InSyncMembers{{a_, 2}}));
}

TEST_F(InSyncSetTest, RecordsHaveATextFormAndOnlyNewerOnesAreStored) {
  const InSyncRecord record = {a_, 7, 3, b_, InSyncRecord::Role::kPrimary, 5, true, {{b_, 2}}};
  const std::string text = record.Text();
  EXPECT_EQ(InSyncRecord::Parse(text), record);
  for (const std::string& bad : {std::string(), text + ",", text + "x", text.substr(1), text.substr(0, 60)})
    EXPECT_FALSE(InSyncRecord::Parse(bad)) << bad;
  InSyncRecord moving = record;
  moving.transfers = {{SlotTransfer::Step::kOffered, 9, b_, SlotSet().set(0).set(1).set(7).set(kSlotCount - 1)}};
  EXPECT_EQ(InSyncRecord::Parse(moving.Text()), moving);
  for (const char* ranges : {":5", ":5-4", ":0-16384", ":3-9:9-12", ":"})
    EXPECT_FALSE(InSyncRecord::Parse(text + ",1:0:" + b_.str() + ranges)) << ranges;
  InSyncRecords records;
  EXPECT_TRUE(records.Store(record));
  EXPECT_FALSE(records.Store({.node = a_, .version = 6}));
  EXPECT_NE(records.digest(), 0u);
  records.Erase(a_);
  EXPECT_EQ(records.digest(), 0u);
}

TEST(InSync, KnowsItsAcceptedSlotsBeforeTheFirstEvent) {
  const std::string text = fmt::format(
      "{0} 10.0.0.1:7000@17000,,shard-id={0} myself,master - 0 0 1 connected 0-99\n"
      "{1} 10.0.0.2:7000@17000,,shard-id={1} master - 0 0 2 connected 100-16383\n"
      "vars currentEpoch 2 lastVoteEpoch 0 inSync {0},5,1,{0},2,1,1,1:0:{1}:100-100\n",
      std::string(40, 'a'), std::string(40, 'b'));
  std::string error;
  const auto core = Core::Load({.in_sync = {.target = -1}}, 1, 1000, text, &error);
  ASSERT_NE(core, nullptr) << error;
  EXPECT_EQ(core->in_sync().arriving, SlotSet().set(100));
}

}  // namespace
}  // namespace tessera::cluster
