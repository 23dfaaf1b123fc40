#include "cluster/sync/lineage.h"

#include <gtest/gtest.h>

#include "cluster/base/text.h"

namespace tessera::cluster {
namespace {

// 1 forks into 2 at 100 and into 4 at 80. 2 forks into 3 at 200.
Lineage ThreeForks() {
  Lineage lineage;
  lineage.Add({.epoch = 1, .offset = 100, .id = 2, .parent = 1});
  lineage.Add({.epoch = 2, .offset = 200, .id = 3, .parent = 2});
  lineage.Add({.epoch = 3, .offset = 80, .id = 4, .parent = 1});
  return lineage;
}

TEST(Lineage, ACopyExtendsAnotherThatEndsBeforeEveryForkBetweenThem) {
  const Lineage lineage = ThreeForks();
  EXPECT_TRUE(lineage.Extends({3, 500}, {3, 499}));
  EXPECT_TRUE(lineage.Extends({3, 500}, {1, 100}));
  EXPECT_TRUE(lineage.Extends({1, 500}, {3, 100}));
  EXPECT_TRUE(lineage.Extends({3, 500}, {4, 80}));
  EXPECT_FALSE(lineage.Extends({3, 500}, {3, 500}));
  EXPECT_FALSE(lineage.Extends({3, 500}, {1, 101}));
  EXPECT_FALSE(lineage.Extends({1, 500}, {3, 101}));
  EXPECT_FALSE(lineage.Extends({3, 500}, {4, 81}));
  EXPECT_FALSE(lineage.Extends({9, 500}, {1, 1}));
  EXPECT_FALSE(lineage.Extends({0, 500}, {0, 1}));
}

TEST(Lineage, TheGreaterOffsetOfAForkCounts) {
  Lineage lineage = ThreeForks();
  EXPECT_FALSE(lineage.Add({.epoch = 1, .offset = 50, .id = 2, .parent = 1}));
  EXPECT_TRUE(lineage.Add({.epoch = 1, .offset = 150, .id = 2, .parent = 1}));
  EXPECT_TRUE(lineage.Extends({3, 500}, {1, 150}));
}

TEST(Lineage, NodesKeepTheSameLatestForks) {
  Lineage a, b;
  for (uint64_t n = 1; n <= 100; ++n) (n % 2 == 0 ? a : b).Add({.epoch = n, .offset = 1, .id = n + 1, .parent = n});
  const Lineage old_b = b;
  for (const HistoryFork& fork : a.forks()) b.Add(fork);
  for (const HistoryFork& fork : old_b.forks()) a.Add(fork);
  EXPECT_EQ(a.forks(), b.forks());
  EXPECT_EQ(a.forks().size(), LineageReport::kForksMax);
  EXPECT_EQ(a.forks().front().epoch, 100);
  for (const HistoryFork& fork : old_b.forks()) EXPECT_FALSE(a.Add(fork));
}

TEST(Lineage, SurvivesNodesConf) {
  std::string text;
  ThreeForks().AppendVariables(text);
  const std::vector<std::string_view> words = Split(text, ' ', /*skip_empty=*/true);
  Lineage loaded;
  for (size_t i = 0; i < words.size(); i += 2) EXPECT_TRUE(loaded.ParseVariable(words[i], words[i + 1]));
  EXPECT_EQ(loaded.forks(), ThreeForks().forks());
  for (const char* damaged : {"", "1,2,3", "1,2,3,x", "1,2,3,4,5"})
    EXPECT_FALSE(loaded.ParseVariable("historyFork", damaged)) << damaged;
}

}  // namespace
}  // namespace tessera::cluster
