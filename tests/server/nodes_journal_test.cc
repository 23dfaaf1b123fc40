#include "server/cluster/files/nodes_journal.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <random>

#include "tests/support/faulty_file_system.h"
#include "tests/support/memory_file_system.h"

namespace tessera {
namespace {

using persistence::CrashKeeps;

class NodesJournalTest : public testing::Test {
 protected:
  // The length varies, so that a record may be shorter than the one that it overwrites.
  static std::string Text(int version, std::string_view ip = "10.0.0.1") {
    return WithNodesChecksum(
        fmt::format("{} {}:7000@17000 myself,master - 0 0 1 connected 0{}\nvars currentEpoch {} lastVoteEpoch 0\n",
                    std::string(40, 'a'), ip, std::string(static_cast<size_t>(version * 7 % 5), '0'), version));
  }
  std::string AfterRestart(const std::string& nodes) { return NodesJournal(disk_, path_).Read(SumsOfNodes(nodes)); }

  persistence::MemoryFileSystem disk_;
  const std::string path_ = "nodes.conf";
  const std::array<NodesSums, 2> bases_ = {SumsOfNodes(Text(0)), SumsOfNodes(Text(1000))};
};

TEST_F(NodesJournalTest, ContinuesOnlyTheFilesThatItNames) {
  NodesJournal journal(disk_, path_);
  ASSERT_TRUE(journal.Write(bases_, Text(1), false).ok());
  EXPECT_EQ(AfterRestart(Text(0)), Text(1));
  EXPECT_EQ(AfterRestart(Text(1000) + "\n\n\n"), Text(1)) << "empty lines only reserve space";
  EXPECT_EQ(AfterRestart(Text(2)), "");
  journal.Clear();
  EXPECT_TRUE(disk_.List(".")->empty());
}

TEST_F(NodesJournalTest, EditedAddressesOverrideOnlyUnsyncedRecords) {
  NodesJournal journal(disk_, path_);
  ASSERT_TRUE(journal.Write(bases_, Text(1), false).ok());
  EXPECT_EQ(AfterRestart(Text(0, "10.0.0.9")), "");
  ASSERT_TRUE(journal.Write(bases_, Text(2), true).ok());
  ASSERT_TRUE(journal.Write(bases_, Text(3), false).ok());
  EXPECT_EQ(AfterRestart(Text(0, "10.0.0.9")), Text(2));
}

TEST_F(NodesJournalTest, ReadsTheFormatOfEarlierVersions) {
  const std::string file = fmt::format("beyond {0:016x} {0:016x}\n{1}", bases_[0].whole, Text(1));
  disk_.Put("nodes.conf.ahead", file);
  EXPECT_EQ(AfterRestart(Text(0)), Text(1));
  for (size_t length = 0; length < file.size(); ++length) {
    disk_.Put("nodes.conf.ahead", file.substr(0, length));
    EXPECT_EQ(AfterRestart(Text(0)), "") << length;
  }
}

TEST_F(NodesJournalTest, IgnoresADamagedRecord) {
  ASSERT_TRUE(NodesJournal(disk_, path_).Write(bases_, Text(1), true).ok());
  const std::string file = disk_.Contents("nodes.conf.ahead");
  for (size_t at = 0; at < file.size(); ++at) {
    std::string damaged = file;
    damaged[at] ^= 1;
    disk_.Put("nodes.conf.ahead", damaged);
    EXPECT_EQ(AfterRestart(Text(0)), "") << at;
  }
}

// The disk stops at a random step. Before that, the process is sometimes restarted.
TEST_F(NodesJournalTest, ACrashKeepsTheLastRecordAndAPowerLossTheLastSyncedOne) {
  for (uint64_t seed = 0; seed < 400; ++seed) {
    std::mt19937_64 random(seed);
    persistence::MemoryFileSystem disk;
    persistence::FaultyFileSystem files(disk);
    files.faults.stop_at_operation = random() % 30;
    auto journal = std::make_unique<NodesJournal>(files, path_);
    int written = 0, synced = 0;
    while (true) {
      const bool sync = random() % 3 == 0;
      if (!journal->Write(bases_, Text(written + 1), sync).ok()) break;
      ++written;
      if (sync) synced = written;
      if (random() % 4 != 0) continue;
      journal = std::make_unique<NodesJournal>(files, path_);
      ASSERT_EQ(journal->Read(bases_[0]), Text(written)) << seed;
    }
    const auto keeps = std::array{CrashKeeps::kEverything, CrashKeeps::kSomething, CrashKeeps::kOnlySynced}[seed % 3];
    disk.Crash(keeps, seed);
    const std::string found = NodesJournal(disk, path_).Read(bases_[0]);
    int version = keeps == CrashKeeps::kEverything ? written : synced;
    while (version <= written + 1 && found != (version == 0 ? "" : Text(version))) ++version;
    EXPECT_LE(version, written + 1) << "seed " << seed << ": " << found;
  }
}

}  // namespace
}  // namespace tessera
