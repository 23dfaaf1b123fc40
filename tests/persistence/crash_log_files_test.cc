#include "persistence/aof/crash_log_files.h"

#include <gtest/gtest.h>

#include "persistence/aof/aof_increment.h"
#include "protocol/request_writer.h"
#include "tests/support/memory_file_system.h"

namespace tessera::persistence {
namespace {

constexpr char kLoggedRdb[] = "dump.rdb";
constexpr uint64_t kWritesPerLogFile = 20;

// Returns the size of the file.
uint64_t WriteLogFile(FileSystem& disk, uint64_t number, const std::string& head) {
  const std::string path = CrashLogPath(kLoggedRdb, number);
  AofIncrement file(std::move(*disk.Open(path, OpenMode::kCreate)), path, 0, /*sum_every_bytes=*/1);
  EXPECT_TRUE(file.Append(head).ok());
  for (uint64_t i = 0; i < kWritesPerLogFile; ++i)
    EXPECT_TRUE(file.Append(protocol::EncodeCommand({"INCR", "counter"})).ok());
  file.Seal();
  return file.bytes();
}

TEST(CrashLogFiles, EachSnapshotIsContinuedFromItsOwnFile) {
  MemoryFileSystem disk;
  const uint64_t bytes = WriteLogFile(disk, 9, CrashLogSnapshotLine("old", 5));
  WriteLogFile(disk, 10, AofFollowsLine(bytes) + CrashLogSnapshotLine("new", 0));
  const CrashLogPlan old_plan = PlanCrashLog(disk, kLoggedRdb, "old");
  EXPECT_EQ(old_plan.writes, 2 * kWritesPerLogFile);
  EXPECT_EQ(old_plan.expired_at_ms, 5);
  EXPECT_EQ(PlanCrashLog(disk, kLoggedRdb, "new").writes, kWritesPerLogFile);
  EXPECT_TRUE(PlanCrashLog(disk, kLoggedRdb, "other").files.empty());
  EXPECT_TRUE(PlanCrashLog(disk, kLoggedRdb, "").files.empty());
}

TEST(CrashLogFiles, AFileThatWasBegunAfterAPauseDoesNotContinueTheLog) {
  MemoryFileSystem disk;
  WriteLogFile(disk, 1, CrashLogSnapshotLine("old", 0));
  WriteLogFile(disk, 2, CrashLogSnapshotLine("unsaved", 0));
  const CrashLogPlan plan = PlanCrashLog(disk, kLoggedRdb, "old");
  EXPECT_EQ(plan.writes, kWritesPerLogFile);
  EXPECT_FALSE(plan.is_damaged);
}

TEST(CrashLogFiles, NothingAfterALostEndIsReplayed) {
  MemoryFileSystem disk;
  const uint64_t bytes = WriteLogFile(disk, 1, CrashLogSnapshotLine("id", 0));
  WriteLogFile(disk, 2, AofFollowsLine(bytes));
  const auto first = disk.Open(CrashLogPath(kLoggedRdb, 1), OpenMode::kAppend);
  for (uint64_t kept = bytes; kept-- > 0;) {
    ASSERT_TRUE((*first)->Truncate(kept).ok());
    const CrashLogPlan plan = PlanCrashLog(disk, kLoggedRdb, "id");
    EXPECT_LE(plan.files.size(), 1U) << kept;
    EXPECT_LE(plan.bytes, kept);
  }
}

TEST(CrashLogFiles, OnlyTheLogsOwnNamesAreRemoved) {
  MemoryFileSystem disk;
  const std::vector<std::string> others = {"dump.rdb", "dump.rdb.1", "dump.rdb.01.incr", "dump.rdb.2.incr.bak",
                                           "other.rdb.1.incr"};
  for (const std::string& name : others) ASSERT_TRUE(disk.Open(name, OpenMode::kCreate).ok());
  for (const uint64_t number : {1, 2, 10}) WriteLogFile(disk, number, "");
  TrimCrashLog(disk, kLoggedRdb, 2, 9);
  EXPECT_EQ(ListCrashLog(disk, kLoggedRdb), std::vector<uint64_t>{2});
  for (const std::string& name : others) EXPECT_TRUE(disk.FileSize(name).ok()) << name;
}

}  // namespace
}  // namespace tessera::persistence
