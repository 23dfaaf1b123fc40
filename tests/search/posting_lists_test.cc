#include <gtest/gtest.h>

#include <random>
#include <set>

#include "server/search/engine/dictionary.h"

namespace tessera::search {
namespace {

TEST(SortedBlocks, AgreeWithASet) {
  std::mt19937 random(1);
  SortedBlocks<DocId> blocks;
  std::set<DocId> model;
  for (int step = 0; step < 12000; ++step) {
    const auto id = static_cast<DocId>(step < 600 ? 2 * step : random() % 2000);
    if (step < 600 || (step < 4000 && random() % 4 != 0)) {
      blocks.Insert(id);
      model.insert(id);
    } else {
      blocks.Erase(id);
      model.erase(id);
    }
    ASSERT_EQ(blocks.size(), model.size());
    if (step % 50 != 0) continue;
    std::vector<DocId> visited;
    blocks.ForEach(id / 2, id, [&](DocId one) { visited.push_back(one); });
    ASSERT_TRUE(std::equal(visited.begin(), visited.end(), model.lower_bound(id / 2), model.upper_bound(id))) << step;
  }
}

TEST(Dictionary, DropsATermWithItsLastDocument) {
  Dictionary dictionary;
  const TermId term = dictionary.Add("red", TableHash("red"), 1);
  dictionary.Add("red", TableHash("red"), 1);
  dictionary.Add("red", TableHash("red"), 2);
  EXPECT_EQ(dictionary.records(), 2u);
  dictionary.Remove(term, 1);
  EXPECT_TRUE(dictionary.Find("red"));
  dictionary.Remove(term, 2);
  EXPECT_FALSE(dictionary.Find("red"));
  EXPECT_EQ(dictionary.Add("blue", TableHash("blue"), 3), term);
}

}  // namespace
}  // namespace tessera::search
