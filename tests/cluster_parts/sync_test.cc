#include "tests/cluster_parts/fixture.h"

namespace tessera::cluster {
namespace {

class SyncPart : public PartsTest {
 protected:
  SyncPart() {
    view.options.in_sync.target = 1;
    AddPrimary('a', 0);
    AddPrimary('b', 1);
    AddPrimary('c', 2);
  }
  Decisions Advance() {
    Decisions decisions = in_sync.Advance(std::nullopt);
    decisions.Append(in_sync.RefreshState());
    return decisions;
  }
  // The node replies with this node's records, and these.
  void Reply(char name, const std::vector<InSyncRecord>& more = {}) {
    InSyncReport report = in_sync.ReportFor(Node(name)).value();
    report.records.insert(report.records.end(), more.begin(), more.end());
    report.complete = true;
    static_cast<void>(in_sync.OnReport(Node(name), view.current_epoch, report, std::nullopt));
  }
  static InSyncRecord PrimaryRecord(char name, char shard, Epoch term) {
    return {.node = IdOf(name),
            .version = 1,
            .shard = IdOf(shard),
            .role = InSyncRecord::Role::kPrimary,
            .term = term,
            .on = true};
  }
};

TEST_F(SyncPart, APrimaryCommitsOnceAMajorityHasItsRecord) {
  EXPECT_TRUE(Decides<decide::PongToAll>(Advance()));
  EXPECT_FALSE(in_sync.state().may_commit);
  Reply('b');
  EXPECT_FALSE(Decides<decide::PongToAll>(Advance()));
  EXPECT_TRUE(in_sync.state().may_commit);
  EXPECT_FALSE(in_sync.state().may_write);  // it has no replica
}

TEST_F(SyncPart, TheRecordOfASuccessorStopsCommits) {
  AddReplica('d', 'a');
  static_cast<void>(Advance());
  Reply('b', {PrimaryRecord('d', 'a', 9)});
  static_cast<void>(Advance());
  EXPECT_TRUE(in_sync.HasRival());
  EXPECT_FALSE(in_sync.state().may_commit);
}

TEST_F(SyncPart, AcceptedSlotsAreClaimedOnceThatIsRecorded) {
  static_cast<void>(Advance());
  Reply('b', {PrimaryRecord('b', 'b', 1)});
  in_sync.transfers().Accept(SlotSet().set(1), Node('b'));
  EXPECT_FALSE(Decides<decide::TakeSlots>(Advance()));
  EXPECT_TRUE(in_sync.state().arriving.test(1));
  Reply('c');
  EXPECT_EQ(AllOf<decide::TakeSlots>(Advance()).at(0).slots, std::vector<Slot>{1});
}

}  // namespace
}  // namespace tessera::cluster
