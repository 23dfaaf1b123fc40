#include "server/execution/reply_barrier.h"

#include <gtest/gtest.h>

#include "server/clients/blocking.h"
#include "server/clients/clients.h"
#include "server/execution/held_output.h"

namespace tessera {
namespace {

class Barrier : public testing::Test {
 protected:
  using Scope = ReplyBarrier::Scope;
  struct Client {
    Session session{1};
    HeldOutput held;
  };

  // Both append a reply of five bytes, and return how many bytes the client may be sent.
  size_t Write(Client& client) {
    stream_.FeedRaw("a change", ReplicationStream::Content::kData);
    client.session.written_offset = stream_.offset();
    return Read(client);
  }
  size_t Read(Client& client) {
    client.session.reply.Ok();
    return Sendable(client);
  }
  size_t Sendable(Client& client) { return client.held.Sendable(barrier_, client.session); }

  ReplicationStream stream_;
  Clients clients_;
  Blocking blocking_;
  ReplyBarrier barrier_{stream_, clients_, blocking_};
  Client writer_, reader_;
};

TEST_F(Barrier, ReleasesRepliesInOrderAsTheDiskCatchesUp) {
  EXPECT_EQ(Write(writer_), 5u);
  barrier_.Report(ReplyBarrier::kDisk, {Scope::kAll, barrier_.position()});
  EXPECT_EQ(Write(writer_), 5u);
  const StreamPosition second = barrier_.position();
  EXPECT_EQ(Read(reader_), 0u);
  EXPECT_EQ(Write(writer_), 5u);
  barrier_.Report(ReplyBarrier::kDisk, {Scope::kAll, second});
  EXPECT_EQ(Sendable(writer_), 10u);
  EXPECT_EQ(Sendable(reader_), 5u);
  barrier_.Report(ReplyBarrier::kDisk, {});
  EXPECT_EQ(Sendable(writer_), 15u);
}

TEST_F(Barrier, AFailingDiskHoldsOnlyTheWritesThatWereWaiting) {
  barrier_.Report(ReplyBarrier::kDisk, {Scope::kAll, 0});
  EXPECT_EQ(Write(writer_), 0u);
  EXPECT_EQ(Read(reader_), 0u);
  barrier_.Report(ReplyBarrier::kDisk, {Scope::kHeldWrites, 0});
  EXPECT_EQ(Sendable(writer_), 0u);
  EXPECT_EQ(Sendable(reader_), 5u);
  reader_.session.written_offset = stream_.offset();  // as after an EXEC that only reads
  EXPECT_EQ(Read(reader_), 10u);
}

TEST_F(Barrier, AReplyWaitsForEveryCondition) {
  barrier_.Report(ReplyBarrier::kDisk, {Scope::kAll, 0});
  barrier_.Report(ReplyBarrier::kLease, {Scope::kWrites, 0});
  EXPECT_EQ(Write(writer_), 0u);
  EXPECT_EQ(Read(reader_), 0u);
  barrier_.Report(ReplyBarrier::kLease, {Scope::kWrites, 0, /*failed=*/true});
  EXPECT_TRUE(writer_.held.Fail(barrier_, writer_.session).must_close);
  EXPECT_FALSE(reader_.held.Fail(barrier_, reader_.session).must_close);
  barrier_.Report(ReplyBarrier::kDisk, {Scope::kAll, barrier_.position()});
  EXPECT_EQ(Sendable(writer_), 0u);
  EXPECT_EQ(Sendable(reader_), 5u);
  barrier_.Report(ReplyBarrier::kLease, {});
  EXPECT_EQ(Sendable(writer_), 5u);
}

TEST_F(Barrier, PositionsSurviveAFullSynchronisationAndIgnorePings) {
  Write(writer_);
  const StreamPosition before = barrier_.position();
  stream_.set_offset(0);
  stream_.FeedRaw("a ping", ReplicationStream::Content::kControl);
  EXPECT_EQ(barrier_.position(), before);
  stream_.FeedLog("a local change");
  EXPECT_GT(barrier_.position(), before);
}

}  // namespace
}  // namespace tessera
