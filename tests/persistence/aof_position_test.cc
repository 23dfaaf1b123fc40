#include "persistence/aof/aof_position.h"

#include <gtest/gtest.h>

#include <string>

#include "persistence/aof/aof_reader.h"

namespace tessera::persistence {
namespace {

class AofPositionTest : public ::testing::Test {
 protected:
  // The first letter of the id and the offset, or "none".
  static std::string HistoryAfter(std::string_view bytes) {
    AofReader reader;
    reader.Feed(bytes);
    while (reader.Next() == AofRead::kCommand) continue;
    const std::optional<AofHistory> history = reader.history();
    return history ? history->id.substr(0, 1) + std::to_string(history->offset) : "none";
  }

  const std::string a = std::string(40, 'a'), b = std::string(40, 'b');
  const std::string start = AofOffsetLine(100) + AofHistoryLine(a, 100);
  const std::string del = "*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n";        // 20 bytes
  const std::string select = "*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n";  // 23 bytes
  const std::string multi = "*1\r\n$5\r\nMULTI\r\n", exec = "*1\r\n$4\r\nEXEC\r\n";
};

TEST_F(AofPositionTest, FollowsCommandsGapsAndNewIds) {
  EXPECT_EQ(HistoryAfter(AofOffsetLine(100) + del), "none");
  EXPECT_EQ(HistoryAfter(AofHistoryLine(a, 100) + del), "none");
  EXPECT_EQ(HistoryAfter(start + del + AofOffsetLine(134) + del), "a154");
  EXPECT_EQ(HistoryAfter(start + del + AofHistoryLine(a, 500)), "a500");
  EXPECT_EQ(HistoryAfter(start + del + AofHistoryLine(b, 120) + del), "b140");
  EXPECT_EQ(HistoryAfter(start + AofHistoryLine({}, 0) + del), "none");
}

TEST_F(AofPositionTest, ACutFileEndsAtItsLastCompleteTransaction) {
  const std::string transaction = multi + del + AofHistoryLine(b, 135) + del + exec;
  for (size_t length = 0; length < transaction.size(); ++length)
    EXPECT_EQ(HistoryAfter(start + transaction.substr(0, length)), "a100") << length;
  EXPECT_EQ(HistoryAfter(start + transaction), "b169");
}

TEST_F(AofPositionTest, ASelectFromAnotherWriterEndsTheHistory) {
  const std::string own_select = std::string(kAofStreamSelectLine) + select;
  EXPECT_EQ(HistoryAfter(start + own_select + del), "a143");
  EXPECT_EQ(HistoryAfter(start + multi + select + exec), "a152");
  EXPECT_EQ(HistoryAfter(start + select + del), "none");
  EXPECT_EQ(HistoryAfter(start + own_select + select + del), "none");
}

TEST_F(AofPositionTest, AMalformedLineEndsTheHistory) {
  for (const std::string& wrong : {a, a + ",", a + ",-1", a + ",1x", a + "a,1", std::string(40, 'z') + ",1"})
    EXPECT_EQ(HistoryAfter(start + "#HISTORY:" + wrong + "\r\n"), "none") << wrong;
}

}  // namespace
}  // namespace tessera::persistence
