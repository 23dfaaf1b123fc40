// nodes.conf on a disk that fails at every step in turn, in a process that may end at any moment.
#include "server/cluster/files/nodes_saver.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "fmt/format.h"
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

// A process with its saver.
struct Process {
  explicit Process(persistence::FileSystem& files)
      : saver(loop, files, path, [this] { return State(epoch); }, [this] { ++durable_saves; }) {}

  void SaveAndWait(NodesSaver::Kind kind) {
    const uint64_t request = saver.Save(kind);
    RunUntil([&] { return saver.completed() >= request; });
  }
  void RunUntil(const std::function<bool()>& done) {
    loop.RunUntil([&] {
      saver.Cron();
      return done();
    });
  }

  const std::string path = "nodes.conf";
  EventLoop loop;
  int epoch = 1, durable_saves = 0;
  NodesSaver saver;
};

bool HasEpoch(const persistence::Result<std::string>& text, int epoch) {
  return text.ok() && text->find(fmt::format("currentEpoch {} ", epoch)) != std::string::npos;
}

// Lets a background save run until it has replaced nodes.conf or has failed.
void SaveInBackground(Process& process, persistence::FileSystem& files) {
  process.saver.Save(NodesSaver::Kind::kSoon);
  process.loop.RunUntil([&] {
    const bool has_ended =
        !process.saver.failure().ok() || HasEpoch(persistence::ReadFile(files, process.path), process.epoch);
    process.loop.Post([] {});
    return has_ended;
  });
}

TEST(NodesSaver, WhatACommandChangedOutlivesTheProcessAfterASaveThatFailed) {
  log::SetLevel(log::Level::kNothing);
  constexpr uint64_t kOperationsPerSave = 5;
  for (uint64_t step = 0; step < kOperationsPerSave; ++step) {
    persistence::MemoryFileSystem memory;
    persistence::FaultyFileSystem files(memory);
    Process process(files);
    ASSERT_TRUE(process.saver.SaveNow().ok());
    files.faults.fail_operation = files.operations() + step;
    process.epoch = 2;
    process.saver.Save(NodesSaver::Kind::kSoon);
    process.loop.RunUntil([&] { return !process.saver.failure().ok(); });

    // A command changes something, is answered, and the process is killed.
    process.epoch = 3;
    process.SaveAndWait(NodesSaver::Kind::kBeforeReply);
    EXPECT_TRUE(HasEpoch(Process(memory).saver.Read(), 3)) << "after the failure of step " << step;
  }
}

TEST(NodesSaver, AnOldRecordDoesNotApplyWhenTheStateReturnsToItsBase) {
  persistence::MemoryFileSystem files;
  {
    Process process(files);
    ASSERT_TRUE(process.saver.SaveNow().ok());
    for (const int next : {2, 1}) {
      process.epoch = next;
      const uint64_t request = process.saver.Save(NodesSaver::Kind::kBeforeReply);
      process.loop.RunUntil([&] { return process.saver.completed() >= request; });
      SaveInBackground(process, files);
    }
  }
  EXPECT_TRUE(HasEpoch(Process(files).saver.Read(), 1));
}

// One operation fails, either in the background save or in the journal.
TEST(NodesSaver, ASaveByTheJournalSurvivesAPowerLoss) {
  log::SetLevel(log::Level::kNothing);
  for (uint64_t step = 0; step < 12; ++step) {
    persistence::MemoryFileSystem memory;
    {
      persistence::FaultyFileSystem files(memory);
      Process process(files);
      ASSERT_TRUE(process.saver.SaveNow().ok());
      files.faults.fail_operation = files.operations() + step;
      // The loop may not have seen the end of the background save when the next slot moves.
      process.epoch = 2;
      SaveInBackground(process, memory);
      process.epoch = 3;
      process.SaveAndWait(NodesSaver::Kind::kDurableJournal);
      EXPECT_EQ(process.durable_saves, 1);
    }
    memory.Crash(persistence::CrashKeeps::kOnlySynced);
    EXPECT_TRUE(HasEpoch(Process(memory).saver.Read(), 3)) << step;
  }
}

TEST(NodesSaver, RequestsDuringASlowSaveAreMergedIntoOne) {
  persistence::MemoryFileSystem memory;
  persistence::FaultyFileSystem files(memory);
  std::promise<void> disk_returns;
  std::atomic<int> syncs = 0;
  files.before_sync = [&syncs, returned = disk_returns.get_future().share()] {
    ++syncs;
    returned.wait();
  };
  Process process(files);
  for (process.epoch = 1; process.epoch < 10; ++process.epoch) process.saver.Save(NodesSaver::Kind::kDurable);
  EXPECT_EQ(process.saver.completed(), 0U);
  disk_returns.set_value();
  process.SaveAndWait(NodesSaver::Kind::kDurable);
  EXPECT_EQ(syncs, 2);
  EXPECT_TRUE(HasEpoch(persistence::ReadFile(memory, process.path), 10));
}

}  // namespace
}  // namespace tessera
