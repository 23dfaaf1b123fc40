#include "server/clients/held_requests.h"

#include <gtest/gtest.h>

#include <deque>

#include "server/execution/footprint.h"
#include "tests/support/command_fixture.h"

namespace tessera {
namespace {

TEST(HeldRequests, OnlyItsObstacleOrItsDeadlineResumesARequest) {
  std::deque<Session> sessions;
  Clients clients;
  HeldRequests& held = clients.held();
  for (int i = 0; i < 1000; ++i) {
    clients.Add(sessions.emplace_back(clients.NextId()));
    held.Hold(sessions.back(), {Obstacle::Reason::kMigrate, std::to_string(i)}, i);
  }
  held.Release({Obstacle::Reason::kHandOver, "8"});
  held.Release({Obstacle::Reason::kMigrate, "7"});
  EXPECT_EQ(held.retries(), 1u);
  EXPECT_FALSE(sessions[7].is_blocked());
  clients.Remove(sessions[0]);
  held.ReleaseOverdue(1002, /*limit_ms=*/1);
  EXPECT_EQ(held.retries(), 3u);
  EXPECT_EQ(held.size(), 996u);
}

TEST(HeldRequests, TheLimitCoversAllObstaclesOfOneRequest) {
  using enum Obstacle::Reason;
  Session waiting(1), busy(2), paused(3);
  Clients clients;
  HeldRequests& held = clients.held();
  for (Session* session : {&waiting, &busy, &paused}) clients.Add(*session);
  held.Hold(paused, {kPause}, 0);
  for (Session* session : {&waiting, &busy}) held.Hold(*session, {kMigrate}, 0);
  held.Release({kMigrate});
  ++busy.commands;
  held.ReleaseOverdue(900, /*limit_ms=*/1);
  EXPECT_TRUE(held.Hold(waiting, {kLock, "first"}, 900));
  EXPECT_TRUE(held.Hold(busy, {kLock, "second"}, 900));
  EXPECT_EQ(held.Count(kLock), 2u);

  held.ReleaseOverdue(1000, /*limit_ms=*/1);
  EXPECT_TRUE(busy.is_blocked()) << "its first request has run";
  EXPECT_TRUE(held.Hold(paused, {kPause}, 1000));
  for (int pipelined = 0; pipelined < 2; ++pipelined) EXPECT_FALSE(held.Hold(waiting, {kLock, "first"}, 1000));
  EXPECT_FALSE(waiting.is_blocked());
  held.Release({kLock, "first"});
  EXPECT_TRUE(held.Hold(waiting, {kLock, "first"}, 1000));
}

TEST(Footprint, OfExecHasTheQueuedCommandsAndTheWatches) {
  CommandFixture server;
  for (const char* line : {"WATCH w", "MULTI", "GET r", "SELECT 2", "LMPOP 1 q LEFT", "DBSIZE", "EVAL x 0"})
    server(line);
  const std::string_view exec[] = {"EXEC"};
  FootprintBuilder builder(server.services);
  const Footprint& footprint = builder.Of(server.session, *server.commands.Find(exec).row, exec);
  ASSERT_EQ(footprint.keys.size(), 3u);
  const Footprint::Key &read = footprint.keys[0], &popped = footprint.keys[1], &watched = footprint.keys[2];
  EXPECT_TRUE(read.name == "r" && read.db == 0 && read.access == KeyAccess::kRead && !read.may_lose_elements);
  EXPECT_TRUE(popped.name == "q" && popped.db == 2 && popped.access == KeyAccess::kWrite && popped.may_lose_elements);
  EXPECT_TRUE(watched.name == "w" && watched.kind == Footprint::Key::Kind::kWatched);
  EXPECT_EQ(footprint.all_keys, KeyAccess::kRead);
  EXPECT_EQ(footprint.script_for_all_locks, KeyAccess::kWrite);
  EXPECT_FALSE(footprint.is_only_queued);
}

}  // namespace
}  // namespace tessera
