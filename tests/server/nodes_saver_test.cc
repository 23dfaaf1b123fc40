// nodes.conf on a disk that fails at every step in turn, in a process that may end at any moment.
#include "server/cluster/files/nodes_saver.h"

#include <gtest/gtest.h>

#include "fmt/core.h"
#include "server/records/log.h"
#include "tests/support/faulty_file_system.h"
#include "tests/support/memory_file_system.h"

namespace tessera {
namespace {

std::string State(int epoch) {
  const std::string id(40, 'a');
  return fmt::format("{} 10.0.0.1:7000@17000,,tls-port=0,shard-id={} myself,master - 0 0 {} connected 0-100\n", id, id,
                     epoch) +
         fmt::format("vars currentEpoch {} lastVoteEpoch 0\n", epoch);
}

TEST(NodesSaver, WhatACommandChangedOutlivesTheProcessAfterASaveThatFailed) {
  log::SetLevel(log::Level::kNothing);
  uint64_t steps = 0;
  for (uint64_t step = 0; step <= steps; ++step) {
    persistence::MemoryFileSystem memory;
    persistence::FaultyFileSystem files(memory);
    const std::string path = "nodes.conf";
    EventLoop loop;
    DiskThread disk(loop);
    int epoch = 1;
    NodesSaver saver(loop, disk, files, path, [&epoch] { return State(epoch); });
    ASSERT_TRUE(saver.Save().ok());

    const uint64_t before = files.operations();
    files.faults.fail_operation = before + step;
    epoch = 2;
    bool ended = false;
    saver.SaveSoon();
    auto later = loop.After(30, [&] { disk.Run([] {}, [&ended] { ended = true; }); });  // behind the save
    loop.RunUntil([&ended] { return ended; });
    steps = files.operations() - before;
    files.faults.fail_operation = persistence::Faults::kNever;

    // A command changes something, is answered, and the process is killed.
    epoch = 3;
    saver.SaveSoon();
    saver.SaveAhead();
    NodesSaver next(loop, disk, memory, path, [] { return std::string(); });
    const auto text = next.Read();
    ASSERT_TRUE(text.ok());
    if (step < steps) {
      EXPECT_NE(text->find("currentEpoch 3 "), std::string::npos)
          << "after the failure of step " << step << ": " << *text;
    }
  }
  EXPECT_GT(steps, 3u);
}

TEST(NodesSaver, AnOldRecordDoesNotApplyWhenTheStateReturnsToItsBase) {
  persistence::MemoryFileSystem files;
  const std::string path = "nodes.conf";
  EventLoop loop;
  DiskThread disk(loop);
  int epoch = 1;
  NodesSaver saver(loop, disk, files, path, [&epoch] { return State(epoch); });
  ASSERT_TRUE(saver.Save().ok());
  for (const int next : {2, 1}) {
    epoch = next;
    saver.SaveSoon();
    saver.SaveAhead();
    loop.RunUntil([&] {
      disk.Drain();
      return persistence::ReadFile(files, path)->find(fmt::format("currentEpoch {} ", epoch)) != std::string::npos;
    });
    bool ended = false;
    disk.Run([] {}, [&ended] { ended = true; });
    loop.RunUntil([&ended] { return ended; });
  }
  const auto text = NodesSaver(loop, disk, files, path, [] { return std::string(); }).Read();
  ASSERT_TRUE(text.ok());
  EXPECT_NE(text->find("currentEpoch 1 "), std::string::npos) << *text;
}

// One operation fails, either in the background save or in the journal.
TEST(NodesSaver, ASaveByTheJournalSurvivesAPowerLoss) {
  log::SetLevel(log::Level::kNothing);
  for (uint64_t step = 0; step < 12; ++step) {
    for (const bool background_ends : {false, true}) {
      persistence::MemoryFileSystem memory;
      persistence::FaultyFileSystem files(memory);
      const std::string path = "nodes.conf";
      EventLoop loop;
      DiskThread disk(loop);
      int epoch = 1;
      NodesSaver saver(loop, disk, files, path, [&epoch] { return State(epoch); });
      ASSERT_TRUE(saver.Save().ok());
      files.faults.fail_operation = files.operations() + step;

      // The background save runs. The loop may not have seen its end when the next slot moves.
      epoch = 2;
      saver.SaveSoon();
      const uint64_t before = files.operations();
      loop.RunUntil([&] {
        disk.Drain();
        return files.operations() != before;
      });
      bool ended = !background_ends;
      disk.Run([] {}, [&ended] { ended = true; });
      loop.RunUntil([&ended] { return ended; });

      epoch = 3;
      ASSERT_TRUE(saver.SaveByJournal().ok());
      memory.Crash(persistence::CrashKeeps::kOnlySynced);
      const auto text = NodesSaver(loop, disk, memory, path, [] { return std::string(); }).Read();
      ASSERT_TRUE(text.ok());
      EXPECT_NE(text->find("currentEpoch 3 "), std::string::npos) << step << " " << background_ends << ": " << *text;
    }
  }
}

}  // namespace
}  // namespace tessera
