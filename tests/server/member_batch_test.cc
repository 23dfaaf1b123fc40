#include <gtest/gtest.h>

#include <map>
#include <random>
#include <string>

#include "server/values/value_builder.h"

namespace tessera {
namespace {

// The parameter is the number of members. The largest does not fit into one batch.
class MemberBatchTest : public testing::TestWithParam<size_t> {
 protected:
  MemberBatchTest() {
    std::mt19937 random(GetParam());
    while (scores.size() < GetParam()) {
      const std::string prefix(random() % 3 * 30, 'm');
      scores[prefix + std::to_string(random() % 1'000'000)] = static_cast<double>(random() % 40) / 4 - 5;
    }
  }

  BuiltValue End() {
    builder.EndValue();
    return builder.Take();
  }

  std::map<std::string, double> scores;
  config::Config config;
  ValueBuilder builder{config, {}, /*seed=*/7};
};

TEST_P(MemberBatchTest, ASetFindsEveryMember) {
  builder.BeginSet({}, scores.size());
  for (const auto& [member, score] : scores) builder.Item(member);
  const BuiltValue value = End();
  auto& set = static_cast<store::Set&>(*value.object);
  EXPECT_EQ(set.encoding(), "hashtable");
  for (const auto& [member, score] : scores) ASSERT_TRUE(set.Erase(member)) << member;
  EXPECT_EQ(set.size(), 0U);
}

TEST_P(MemberBatchTest, ASortedSetFindsEveryScore) {
  builder.BeginSortedSet({}, scores.size());
  for (const auto& [member, score] : scores) builder.Scored(member, score);
  const BuiltValue value = End();
  const auto& set = static_cast<const store::SortedSet&>(*value.object);
  set.CheckInvariants();
  EXPECT_EQ(set.encoding(), "skiplist");
  EXPECT_EQ(set.size(), scores.size());
  for (const auto& [member, score] : scores) ASSERT_EQ(set.Score(member), score) << member;
}

TEST_P(MemberBatchTest, ADuplicateIsRefused) {
  builder.BeginSet({}, scores.size() + 1);
  for (const auto& [member, score] : scores) builder.Item(member);
  builder.Item(scores.begin()->first);
  EXPECT_EQ(End().error, "a set member occurs twice");

  builder.BeginSortedSet({}, scores.size() + 1);
  for (const auto& [member, score] : scores) builder.Scored(member, score);
  builder.Scored(scores.begin()->first, 100);
  EXPECT_EQ(End().error, "a sorted set member occurs twice");
}

INSTANTIATE_TEST_SUITE_P(Sizes, MemberBatchTest, testing::Values(513, 5000, 35'000));

}  // namespace
}  // namespace tessera
