#include <gtest/gtest.h>

#include <cmath>
#include <map>
#include <numbers>
#include <random>

#include "server/types/bloom/codec.h"
#include "server/types/count_min/sketch.h"
#include "server/types/cuckoo/filter.h"
#include "server/types/t_digest/distribution.h"
#include "server/types/top_k/sketch.h"
#include "tests/types/round_trip.h"

namespace tessera {
namespace {

std::string Item(uint64_t number) { return "item" + std::to_string(number); }

TEST(Bloom, KeepsItemsAndErrorRateThroughGrowthAndLoading) {
  bloom::Value value(bloom::Filter::Create(100, 0.01, 2, true, UINT64_MAX).value());
  for (int i = 0; i < 2000; ++i) value.filter.Add(Item(i), UINT64_MAX);
  const auto loaded = SavedAndLoaded(value);
  ASSERT_TRUE(loaded);
  EXPECT_EQ(loaded->filter.layers.size(), 5u);
  for (int i = 0; i < 2000; ++i) ASSERT_TRUE(loaded->filter.Contains(Item(i))) << i;
  int false_positives = 0;
  for (int i = 2000; i < 12000; ++i) false_positives += loaded->filter.Contains(Item(i));
  EXPECT_LT(false_positives, 150);  // 1% and a margin for chance
}

TEST(Bloom, RefusesItemsWhenItCannotGrow) {
  using Added = bloom::Filter::Added;
  for (const bool scaling : {false, true}) {
    bloom::Filter filter = bloom::Filter::Create(10, 1e-9, 2, scaling, UINT64_MAX).value();
    for (int i = 0; i < 10; ++i) ASSERT_EQ(filter.Add(Item(i), 0), Added::kYes);
    EXPECT_EQ(filter.Add(Item(0), 0), Added::kPresent);
    EXPECT_EQ(filter.Add(Item(10), 0), scaling ? Added::kTooLarge : Added::kFull);
    EXPECT_FALSE(filter.Contains(Item(10)));
  }
}

TEST(Cuckoo, NeverUndercountsThroughDeletionCompactionAndLoading) {
  std::mt19937 random(1);
  const auto filter = cuckoo::Filter::Create({32, 4, 20, 1}, 1, UINT64_MAX);
  std::map<std::string, uint64_t> model;
  uint64_t total = 0;
  for (int step = 0; step < 3000; ++step) {
    const std::string item = Item(random() % 400);
    if (model[item] > 0 && (step > 1500 || random() % 3 == 0)) {
      ASSERT_TRUE(filter->Delete(item)) << step;
      --model[item], --total;
    } else if (step <= 1500) {
      ASSERT_TRUE(filter->Add(item, 100, UINT64_MAX));
      ++model[item], ++total;
    }
  }
  filter->Compact(true);
  const auto loaded = SavedAndLoaded(*filter);
  ASSERT_TRUE(loaded);
  EXPECT_EQ(loaded->size(), total);
  for (const auto& [item, count] : model) EXPECT_GE(loaded->Count(item), count) << item;
}

TEST(Cuckoo, RefusedItemChangesNothing) {
  const auto filter = cuckoo::Filter::Create({8, 2, 20, 0}, 1, UINT64_MAX);
  int refused = 0;
  for (int i = 0; i < 50; ++i) {
    const std::string before = filter->Chunks().Next(1, 1000).bytes;
    const bool added = filter->Add(Item(i), 100, UINT64_MAX);
    refused += !added;
    ASSERT_EQ(filter->Chunks().Next(1, 1000).bytes != before, added);
  }
  EXPECT_GE(refused, 50 - 16);
}

TEST(CountMin, StaysWithinItsErrorBoundAndSumsLinearly) {
  std::mt19937 random(2);
  const auto sketch = count_min::Sketch::Create(300, 5, UINT64_MAX);
  std::map<std::string, uint64_t> model;
  for (int i = 0; i < 3000; ++i) {
    const std::string item = Item(random() % 500);
    const uint64_t increment = 1 + random() % 5;
    sketch->Add(item, increment);
    model[item] += increment;
  }
  const auto loaded = SavedAndLoaded(*sketch);
  ASSERT_TRUE(loaded);
  const count_min::Sketch::Weighted sources[] = {{sketch.get(), 5}, {loaded.get(), -2}};
  const auto sum = count_min::Sketch::Sum(sources);
  ASSERT_TRUE(sum);
  for (const auto& [item, count] : model) {
    ASSERT_GE(sketch->Count(item), count);
    ASSERT_LE(sketch->Count(item), count + 3 * sketch->size() / sketch->width());
    ASSERT_EQ(sum->Count(item), 3 * sketch->Count(item));
  }
  EXPECT_FALSE(count_min::Sketch::Sum(std::span(sources).last(1)));
  EXPECT_EQ(sketch->Add("large", INT64_MAX), UINT32_MAX);
}

TEST(TopK, FindsFrequentItemsAndContinuesAlikeAfterLoading) {
  std::mt19937 random(3);
  const auto draw = [&] { return Item(random() % 2 == 0 ? random() % 5 : random() % 1000); };
  const auto sketch = top_k::Sketch::Create({.k = 8, .width = 50, .depth = 4}, UINT64_MAX);
  for (int i = 0; i < 500; ++i) sketch->Add(draw(), 1);
  const auto loaded = SavedAndLoaded(*sketch);
  ASSERT_TRUE(loaded);
  for (int i = 0; i < 2000; ++i) {
    const std::string item = draw();
    ASSERT_EQ(sketch->Add(item, 1), loaded->Add(item, 1));
    ASSERT_EQ(sketch->Count(item), loaded->Count(item));
  }
  for (int i = 0; i < 5; ++i) EXPECT_TRUE(sketch->IsTop(Item(i)));
  EXPECT_TRUE(std::ranges::is_sorted(sketch->List(), std::greater(), &top_k::TopItem::count));
}

TEST(TDigest, RanksAreWithinHalfACentroidAfterMergingAndLoading) {
  std::mt19937 random(4);
  t_digest::Digest digest(100), other(100);
  std::vector<double> values(5000);
  for (double& value : values) {
    value = static_cast<double>(random() % 1000000) / 7;
    (random() % 2 == 0 ? digest : other).Add({value, 1});
  }
  digest.Add(other);
  const auto loaded = SavedAndLoaded(digest);
  ASSERT_TRUE(loaded);
  EXPECT_EQ(loaded->weight(), 5000);
  EXPECT_LE(loaded->Sorted().size(), loaded->capacity());
  std::ranges::sort(values);
  const t_digest::Distribution distribution(*loaded);
  EXPECT_EQ(distribution.ValueAt(0), values.front());
  EXPECT_EQ(distribution.ValueAt(5000), values.back());
  for (int rank = 100; rank < 4900; rank += 37) {
    // The scale function lets a centroid at quantile q weigh 2 * pi * n * ln(n) / compression * q * (1 - q).
    const double q = rank / 5000.0;
    const auto bound = static_cast<int>(std::numbers::pi * 5000 * std::log(5000) / 100 * q * (1 - q));
    ASSERT_NEAR(distribution.RankOf(values[rank]), rank, bound);
    ASSERT_GE(distribution.ValueAt(rank), values[rank - bound]);
    ASSERT_LE(distribution.ValueAt(rank), values[rank + bound]);
  }
}

}  // namespace
}  // namespace tessera
