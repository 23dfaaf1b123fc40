#include <gtest/gtest.h>

#include <map>
#include <random>

#include "server/types/time_series/series.h"
#include "tests/types/round_trip.h"

namespace tessera::time_series {
namespace {

// Values are compared by their bits, so that NaN and -0 count.
using SampleBits = std::map<int64_t, uint64_t>;

SampleBits BitsOf(const Samples& samples) {
  SampleBits bits;
  samples.Scan({}, Direction::kForward, [&](Sample sample) {
    EXPECT_TRUE(bits.empty() || bits.rbegin()->first < sample.time);
    bits[sample.time] = std::bit_cast<uint64_t>(sample.value);
    return true;
  });
  return bits;
}

TEST(TimeSeries, ChunksAndPayloadsKeepEveryBit) {
  std::mt19937_64 random(1);
  for (const bool compressed : {false, true}) {
    Series series(compressed);
    series.settings.chunk_bytes = 256;
    SampleBits model;
    for (int64_t time = 0; model.size() < 2500; time += 1 + static_cast<int64_t>(random() >> (14 + random() % 50))) {
      const double values[] = {std::bit_cast<double>(random()), static_cast<double>(random() % 9999) / 100, -0.0, kNan};
      const double value = values[random() % 4];
      series.Apply({.samples = {{time, value}}});
      model[time] = std::bit_cast<uint64_t>(value);
    }
    EXPECT_TRUE(BitsOf(series.samples()) == model);
    const auto loaded = SavedAndLoaded(series);
    ASSERT_TRUE(loaded);
    EXPECT_TRUE(BitsOf(loaded->samples()) == model);
  }
}

TEST(TimeSeries, RegularDecimalsTakeUnderTwoBytesEach) {
  Chunk chunk;
  for (int64_t i = 0; i < 1000; ++i) chunk.Append({i * 1000, static_cast<double>(201 + i % 3) / 10});
  EXPECT_LT(chunk.data_bytes(), 2000u);
}

TEST(TimeSeries, EditsAgreeWithAMapAndLeaveCopiesUnchanged) {
  std::mt19937 random(2);
  Samples samples(true);
  SampleBits model;
  const auto put = [&](int64_t time, double value) {
    samples.Put({time, value});
    model[time] = std::bit_cast<uint64_t>(value);
  };
  for (int64_t time = 0; time < 9000; time += 3) put(time, 1);
  const Samples copy = samples;
  const SampleBits copied = model;
  for (int step = 0; step < 200; ++step) {
    const auto time = static_cast<int64_t>(random() % 9000);
    if (step % 20 == 19) {
      samples.DropBefore(time / 8);
      model.erase(model.begin(), model.lower_bound(time / 8));
    } else if (step % 10 == 3) {
      const size_t before = model.size();
      model.erase(model.lower_bound(time), model.upper_bound(time + 100));
      ASSERT_EQ(samples.Erase({time, time + 100}), before - model.size());
    } else {
      put(time, step);
    }
    ASSERT_EQ(samples.Count(), model.size()) << step;
  }
  EXPECT_TRUE(BitsOf(samples) == model);
  EXPECT_TRUE(BitsOf(copy) == copied);
}

TEST(TimeSeries, DuplicatePolicies) {
  using enum DuplicatePolicy;
  const std::pair<DuplicatePolicy, double> cases[] = {{kBlock, 5}, {kFirst, 5}, {kLast, 4},
                                                      {kMin, 2},   {kMax, 9},   {kSum, 20}};
  for (const auto& [policy, expected] : cases) {
    Series series(true);
    std::vector<Compaction> compactions;
    for (const double value : {5, 9, 2, 4}) series.Add({10, value}, policy, compactions);
    EXPECT_EQ(series.samples().last().value, expected) << NameOf(policy);
  }
}

TEST(TimeSeries, Aggregators) {
  Accumulator bucket;
  int64_t time = 0;
  for (const double value : {4.0, 2.0, 4.0, 4.0, 9.0, 5.0, 5.0, 7.0, kNan}) bucket.Add({time++, value});
  const std::pair<const char*, double> cases[] = {
      {"min", 2},          {"max", 9},        {"sum", 40},     {"avg", 5},     {"count", 8},
      {"first", 4},        {"last", 7},       {"range", 7},    {"std.p", 2},   {"var.p", 4},
      {"var.s", 32.0 / 7}, {"twa", 34.5 / 7}, {"countnan", 1}, {"countall", 9}};
  for (const auto& [name, expected] : cases)
    EXPECT_DOUBLE_EQ(bucket.Result(ParseAggregator(name).value()), expected) << name;
}

TEST(TimeSeries, RuleAndRangeQueryAgreeWithSumsAfterLateSamples) {
  std::mt19937 random(3);
  Series source(true), destination(true);
  source.rules.push_back({.aggregator = Aggregator::kSum, .buckets = {10, 3}});
  std::map<int64_t, double> sums;
  for (int step = 0; step < 300; ++step) {
    const auto time = static_cast<int64_t>(3 + step + random() % 40);
    std::vector<Compaction> compactions;
    source.Add({time, step + 1.0}, DuplicatePolicy::kSum, compactions);
    for (const Compaction& compaction : compactions) destination.Apply(compaction);
    sums[(time - 3) / 10 * 10 + 3] += step + 1;
  }
  ByteBudget budget;
  const Rows rows = RunQuery(source.samples(), {.aggregators = {Aggregator::kSum}, .buckets = {10, 3}}, budget);
  ASSERT_EQ(rows.size(), sums.size());
  for (size_t i = 0; i < rows.size(); ++i) EXPECT_EQ(rows.values[i], sums.at(rows.times[i]));
  SampleBits closed;
  sums.erase(std::prev(sums.end()));
  for (const auto& [start, sum] : sums) closed[start] = std::bit_cast<uint64_t>(sum);
  EXPECT_TRUE(BitsOf(destination.samples()) == closed);
}

TEST(TimeSeries, RetentionDropsAndRefusesOldSamples) {
  Series series(true);
  series.settings.retention_ms = 100;
  std::vector<Compaction> compactions;
  for (int64_t time = 0; time <= 3000; ++time) series.Add({time, 1}, DuplicatePolicy::kBlock, compactions);
  EXPECT_EQ(series.samples().Count(), 101u);
  EXPECT_EQ(series.samples().chunks().size(), 1u);
  EXPECT_EQ(series.Add({2899, 2}, DuplicatePolicy::kSum, compactions), Series::Added::kTooOld);
  EXPECT_EQ(series.Add({2900, 2}, DuplicatePolicy::kSum, compactions), Series::Added::kYes);
}

TEST(TimeSeries, LabelMatchers) {
  const Labels labels = {{"a", "1"}};
  for (const char* text : {"a=1", "a=(2,1)", "a!=2", "a!=", "b=", "b!=1"})
    EXPECT_TRUE(Matcher::Parse(text).value().Matches(labels)) << text;
  for (const char* text : {"a=2", "a=", "a=()", "a!=(1,2)", "b!="})
    EXPECT_FALSE(Matcher::Parse(text).value().Matches(labels)) << text;
  for (const char* text : {"a", "=1", "a=(1"}) EXPECT_FALSE(Matcher::Parse(text)) << text;
}

}  // namespace
}  // namespace tessera::time_series
