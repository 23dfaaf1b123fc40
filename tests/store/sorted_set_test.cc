#include "server/store/sorted_set_object.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace tessera::store {
namespace {

using SortedSetModel = std::map<std::string, double>;
using Ordered = std::vector<std::pair<double, std::string>>;

Ordered InOrder(const SortedSetModel& model) {
  Ordered ordered;
  for (const auto& [member, score] : model) ordered.emplace_back(score, member);
  std::sort(ordered.begin(), ordered.end());
  return ordered;
}

Ordered All(const SortedSet& set) {
  Ordered all;
  IntScratch scratch;
  for (auto at = set.elements().Begin(); at.valid(); at.Next()) {
    all.emplace_back(SortedSet::ScoreOf(at.element()), SortedSet::MemberOf(at.element()).Text(scratch));
  }
  return all;
}

std::set<std::string> Scanned(const SortedSet& set) {
  std::set<std::string> members;
  IntScratch scratch;
  uint64_t position = 0;
  do {
    position = set.Scan(position,
                        [&](const uint8_t* element) { members.emplace(SortedSet::MemberOf(element).Text(scratch)); });
  } while (position != 0);
  return members;
}

void ExpectEqual(const SortedSet& set, const SortedSetModel& model) {
  set.CheckInvariants();
  const Ordered ordered = InOrder(model);
  ASSERT_EQ(All(set), ordered);
  std::set<std::string> members;
  uint64_t rank = 0;
  for (const auto& [score, member] : ordered) {
    members.insert(member);
    const auto ranked = set.Rank(member);
    ASSERT_TRUE(ranked.has_value()) << member;
    ASSERT_EQ(ranked->score, score);
    ASSERT_EQ(ranked->rank, rank++);
  }
  ASSERT_EQ(Scanned(set), members);
  // All at once, and as many that are not there.
  std::vector<Unpacked> wanted;
  for (const std::string& member : members) {
    wanted.push_back(UnpackedText(member));
    wanted.push_back({.text = "nobody"});
  }
  std::vector<std::optional<double>> scores(wanted.size());
  set.Scores(wanted, scores.data());
  size_t i = 0;
  for (const std::string& member : members) {
    ASSERT_EQ(scores[i++], model.at(member)) << member;
    ASSERT_EQ(scores[i++], std::nullopt);
  }
}

// Random changes against a map, with clones on the way that must not change any more. The seed decides how many
// members share a score and what members look like.
TEST(SortedSet, SLOW_AgreesWithAMap) {
  for (uint32_t seed = 1; seed <= 24; ++seed) {
    std::mt19937 random(seed);
    const SortedSetLimits limits{.entries_max = seed % 3 == 0 ? 8u : 128u, .value_bytes_max = 64};
    const uint32_t scores = seed % 4 == 0 ? 1 : seed % 4 == 1 ? 3 : 100000;
    const uint32_t members = 50u << seed % 5;
    const auto member = [&] {
      const uint32_t n = random() % members;
      if (seed % 2 == 0) return std::to_string(n * 7);
      const size_t tail = seed % 3 == 1 && n % 2 == 0 ? 60 : n % 7;  // some too long for the index
      return (n % 3 == 0 ? "a common beginning of members, " : "") + std::to_string(n) + std::string(tail, 'x');
    };
    const auto score = [&]() -> double {
      const uint32_t n = random() % scores;
      if (n % 17 == 5) return n % 2 ? -INFINITY : INFINITY;
      return n % 2 ? n : -(n / 7.0);
    };
    auto set = std::make_unique<SortedSet>(seed);
    SortedSetModel model;
    std::vector<std::pair<std::unique_ptr<Object>, SortedSetModel>> clones;
    for (int step = 0; step < 3000; ++step) {
      const uint32_t action = random() % 100;
      const std::string text = member();
      if (action < (step < 1800 ? 60u : 30u)) {
        const double value = score();
        ASSERT_EQ(set->Set(text, value, limits), !model.contains(text));
        model[text] = value;
      } else if (action < 90) {
        ASSERT_EQ(set->Erase(text), model.erase(text) == 1);
      } else if (action < 92 && !model.empty()) {
        const uint64_t first = random() % model.size(), last = first + random() % (model.size() / 8 + 1);
        const Ordered ordered = InOrder(model);
        for (uint64_t i = first; i < std::min<uint64_t>(last, ordered.size()); ++i) model.erase(ordered[i].second);
        set->EraseRange({first, last});
      } else if (action < 95) {
        const std::optional<double> found = set->Score(text);
        ASSERT_EQ(found.has_value(), model.contains(text));
        ASSERT_TRUE(!found || *found == model[text]);
      } else if (action < 96) {
        if (clones.size() == 4) clones.erase(clones.begin());
        clones.emplace_back(set->Clone(), model);
      }
      if (step % 250 == 249) {
        ASSERT_NO_FATAL_FAILURE(ExpectEqual(*set, model)) << "seed " << seed << " step " << step;
        for (const auto& [clone, frozen] : clones) {
          ASSERT_NO_FATAL_FAILURE(ExpectEqual(static_cast<const SortedSet&>(*clone), frozen));
        }
      }
    }
  }
}

// Scores are shared by just as many members as need no locators, or one more, or less.
TEST(SortedSet, SLOW_AgreesWithAMapWhereScoresAreSharedByMoreAndMoreAndLessAndLess) {
  for (uint32_t seed = 1; seed <= 6; ++seed) {
    std::mt19937 random(seed);
    const std::string beginning(seed % 2 * 300, 'p'), end(seed % 3 == 0 ? 50 : 0, 's');
    SortedSet set(seed);
    SortedSetModel model;
    for (int step = 0; step < 6000; ++step) {
      const std::string member = beginning + std::to_string(random() % 1200) + end;
      if (random() % 1000 < (step / 1000 % 2 == 0 ? 900u : 200u)) {
        const int number = static_cast<int>(random() % 41) - 1;
        const double score = number < 0 ? -0.0 : number;  // which ties with 0, and is another one
        set.Set(member, score, {});
        model[member] = score;
      } else {
        ASSERT_EQ(set.Erase(member), model.erase(member) == 1);
      }
      if (step % 500 == 499) {
        ASSERT_NO_FATAL_FAILURE(ExpectEqual(set, model)) << "seed " << seed << " step " << step;
      }
    }
  }
}

TEST(SortedSet, ALargeOneIsTakenOffAtBothEnds) {
  constexpr int kMembers = 40'000;  // its index is fetched ahead
  SortedSet set(7);
  for (int i = 0; i < kMembers; ++i) set.Set("member:" + std::to_string(i), i, {});
  for (int low = 0, high = kMembers - 1; low <= high;) {
    const bool lowest = set.size() % 3 != 0;
    const std::string member = "member:" + std::to_string(lowest ? low++ : high--);
    ASSERT_TRUE(set.Score(member).has_value()) << member;
    set.EraseRange(lowest ? RankRange{0, 1} : RankRange{set.size() - 1, set.size()});
    ASSERT_FALSE(set.Score(member).has_value()) << member;
  }
  EXPECT_EQ(set.size(), 0u);
}

TEST(SortedSet, TheIndexDoesNotRepeatACommonBeginning) {
  SortedSet set(1);
  const std::string beginning(500, 'p');
  for (int i = 0; i < 2000; ++i) set.Set(beginning + std::to_string(i), 0, {});
  EXPECT_LT(set.MemoryBytes(), 2000 * 500 * 3 / 2);
  EXPECT_EQ(Scanned(set).size(), 2000u);
}

TEST(SortedSet, RangesOfScoresAreThoseOfALinearSearch) {
  std::mt19937 random(5);
  SortedSet set(1);
  std::vector<double> scores;
  for (int i = 0; i < 700; ++i) {
    const double score = static_cast<int>(random() % 60) - 30;
    set.Set("m" + std::to_string(i), score, {});
    scores.push_back(score);
  }
  std::sort(scores.begin(), scores.end());
  for (int i = 0; i < 3000; ++i) {
    const auto bound = [&]() -> double {
      const uint32_t n = random() % 70;
      return n == 0 ? -INFINITY : n == 1 ? INFINITY : n / 2.0 * (n % 2 ? 1 : -1);
    };
    const ScoreRange range{bound(), bound(), random() % 2 == 0, random() % 2 == 0};
    const auto in = [&](double score) {
      return (range.min_exclusive ? score > range.min : score >= range.min) &&
             (range.max_exclusive ? score < range.max : score <= range.max);
    };
    const auto found = set.InScores(range);
    ASSERT_EQ(found.count(), static_cast<uint64_t>(std::count_if(scores.begin(), scores.end(), in)));
    if (!found.empty()) {
      ASSERT_TRUE(in(scores[found.first]) && in(scores[found.last - 1]));
    }
  }
}

TEST(SortedSet, RangesOfMembersCompareBytes) {
  using Kind = LexBound::Kind;
  for (const uint64_t entries_max : {1000u, 0u}) {
    SortedSet set(1);
    const SortedSetLimits limits{.entries_max = entries_max};
    for (const char* member : {"10", "9", "a", "", "b", "ba", "\xff", "-1"}) set.Set(member, 0, limits);
    EXPECT_EQ(set.encoding(), entries_max == 0 ? "skiplist" : "listpack");
    // "", "-1", "10", "9", "a", "b", "ba", "\xff"
    const auto ranks = [&](LexBound min, LexBound max) {
      const auto from_lowest = set.InMembers({min, max}, SortedSet::From::kLowest);
      const auto from_highest = set.InMembers({min, max}, SortedSet::From::kHighest);
      EXPECT_EQ(from_lowest.count(), from_highest.count());
      return std::pair(from_lowest.first, from_lowest.last);
    };
    EXPECT_EQ(ranks({Kind::kFirst}, {Kind::kLast}), (std::pair<uint64_t, uint64_t>(0, 8)));
    EXPECT_EQ(ranks({.text = "10"}, {.text = "b"}), (std::pair<uint64_t, uint64_t>(2, 6)));
    EXPECT_EQ(ranks({.exclusive = true, .text = "10"}, {.exclusive = true, .text = "b"}),
              (std::pair<uint64_t, uint64_t>(3, 5)));
    EXPECT_EQ(ranks({.text = "c"}, {Kind::kLast}), (std::pair<uint64_t, uint64_t>(7, 8)));
    EXPECT_EQ(set.InMembers({{Kind::kLast}, {Kind::kFirst}}, SortedSet::From::kLowest).count(), 0u);
    EXPECT_EQ(set.InMembers({{.text = "b"}, {.text = "a"}}, SortedSet::From::kLowest).count(), 0u);
  }
}

TEST(SortedSet, BothZerosAreOneScoreWithoutASign) {
  SortedSet set(1);
  set.Set("a", 0.0, {});
  set.Set("b", -0.0, {});
  set.Set("c", 0.0, {});
  EXPECT_FALSE(std::signbit(*set.Score("b")));
  EXPECT_EQ(set.Rank("b")->rank, 1u);
  EXPECT_EQ(set.InScores({.min = 0, .max = -0.0}).count(), 3u);
}

TEST(SortedSet, BecomesLargeAtItsLimitsAndStaysSo) {
  SortedSet set(1);
  const SortedSetLimits limits{.entries_max = 3, .value_bytes_max = 5};
  for (const char* member : {"a", "b", "c"}) set.Set(member, 1, limits);
  EXPECT_EQ(set.encoding(), "listpack");
  set.Set("d", 1, limits);
  EXPECT_EQ(set.encoding(), "skiplist");
  set.EraseRange({0, 3});
  EXPECT_EQ(set.encoding(), "skiplist");
  SortedSet other(1);
  other.Set("123456", 1, limits);
  EXPECT_EQ(other.encoding(), "skiplist");
}

TEST(SortedSet, AScanSeesMembersWhoseScoreChangesMeanwhile) {
  SortedSet set(9);
  std::set<std::string> expected;
  for (int i = 0; i < 3000; ++i) {
    set.Set("member:" + std::to_string(i), i % 2, {});
    expected.insert("member:" + std::to_string(i));
  }
  std::mt19937 random(3);
  std::set<std::string> seen;
  uint64_t position = 0;
  IntScratch scratch;
  do {
    position =
        set.Scan(position, [&](const uint8_t* element) { seen.emplace(SortedSet::MemberOf(element).Text(scratch)); });
    for (int i = 0; i < 20; ++i) set.Set("member:" + std::to_string(random() % 3000), random() % 3, {});
  } while (position != 0);
  EXPECT_EQ(seen, expected);
}

TEST(BackwardCursor, WalksFromAnywhereToTheBeginning) {
  SortedSet set(1);
  for (int i = 0; i < 500; ++i) set.Set(std::to_string(i), i, {});
  for (const uint64_t rank : {0u, 1u, 63u, 64u, 65u, 250u, 499u}) {
    auto expected = static_cast<int64_t>(rank);
    for (ElementTree::BackwardCursor at(set.elements().At(rank)); at.valid(); at.Next()) {
      ASSERT_EQ(SortedSet::ScoreOf(at.element()), static_cast<double>(expected--));
    }
    EXPECT_EQ(expected, -1);
  }
  EXPECT_FALSE(ElementTree::BackwardCursor(set.elements().End()).valid());
}

TEST(SortedSet, ACopyOfARangeAgreesWithAMapAndCanBeChanged) {
  std::mt19937_64 random(1);
  for (uint32_t round = 0; round < 24; ++round) {
    const auto any_member = [&] {
      const std::string number = std::to_string(static_cast<int64_t>(random()) >> random() % 64);
      return round % 2 == 0 ? number : std::string(random() % 3 * 300, 'x') + number + std::string(random() % 60, 'y');
    };
    const auto any_score = [&] { return static_cast<double>(random() % (1 + round / 2 % 3 * 30)) / 4; };
    SortedSet source(round);
    SortedSetModel whole, part;
    for (int i = 0; i < 600; ++i) {
      const std::string member = any_member();
      source.Set(member, whole[member] = any_score(), {});
    }
    const uint64_t margin = round < 12 ? 20 : source.size() / 2;
    const RankRange range = {random() % margin, source.size() - random() % margin};
    const Ordered ordered = InOrder(whole);
    for (uint64_t rank = range.first; rank < range.last; ++rank) part[ordered[rank].second] = ordered[rank].first;
    const std::unique_ptr<SortedSet> copy = source.CopyOfRange(range, {});
    ExpectEqual(*copy, part);
    for (int i = 0; i < 100; ++i) {
      const std::string added = any_member(), erased = ordered[random() % ordered.size()].second;
      copy->Set(added, part[added] = any_score(), {});
      EXPECT_TRUE(copy->HasScore(added, part[added]));
      EXPECT_FALSE(copy->HasScore(added, part[added] + 0.25));
      EXPECT_EQ(copy->Erase(erased), part.erase(erased) == 1);
    }
    ExpectEqual(*copy, part);
    ExpectEqual(source, whole);
  }
}

}  // namespace
}  // namespace tessera::store
