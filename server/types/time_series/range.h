// Range queries over the samples of one series. Their cost follows the range, and with a count also that.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "server/base/byte_budget.h"
#include "server/types/time_series/aggregation.h"

namespace tessera::time_series {

// EMPTY can ask for any number of buckets, whatever the series holds.
inline constexpr uint64_t kEmptyBucketsMax = 10'000'000;
inline constexpr std::string_view kTooManyBuckets = "ERR TSDB: EMPTY would report too many buckets; use COUNT";

struct RangeQuery {
  enum class BucketTime : uint8_t { kStart, kMiddle, kEnd };

  Interval interval;
  Direction direction = Direction::kForward;
  uint64_t count = UINT64_MAX;
  bool latest = false;
  std::optional<std::vector<int64_t>> times;  // FILTER_BY_TS, sorted
  std::optional<std::pair<double, double>> values;
  std::vector<Aggregator> aggregators;  // none: the samples as they are
  Buckets buckets;
  BucketTime bucket_time = BucketTime::kStart;
  bool with_empty = false;
};

// Each row has a time and `width` values.
struct Rows {
  size_t size() const { return times.size(); }
  std::span<const double> at(size_t row) const { return std::span(values).subspan(row * width, width); }

  size_t width = 1;
  std::vector<int64_t> times;
  std::vector<double> values;
};

// `latest` counts as a further sample after the last. The rows stay in the budget, and are incomplete if it is
// exceeded.
Rows RunQuery(const Samples& samples, const RangeQuery& query, ByteBudget& budget, std::optional<Sample> latest = {});

// About how many samples and empty buckets the query visits. From kLongQuerySteps on, it takes milliseconds.
uint64_t EstimateSteps(const Samples& samples, const RangeQuery& query);
inline constexpr uint64_t kLongQuerySteps = 32768;

// The nearest sample that is not NaN.
std::optional<Sample> ValidSampleBefore(const Samples& samples, int64_t time);
std::optional<Sample> ValidSampleAfter(const Samples& samples, int64_t time);

}  // namespace tessera::time_series
