// Aggregators over the samples of a time bucket. They ignore NaN, except for those that count it.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string_view>

#include "server/types/time_series/samples.h"

namespace tessera::time_series {

inline constexpr double kNan = std::numeric_limits<double>::quiet_NaN();

// With the numbers of Redis's payload.
enum class Aggregator : uint8_t {
  kMin = 1,
  kMax,
  kSum,
  kAverage,
  kCount,
  kFirst,
  kLast,
  kRange,
  kStdPopulation,
  kStdSample,
  kVarPopulation,
  kVarSample,
  kTimeWeighted,
  kCountNan,
  kCountAll,
};

// In lower case.
std::string_view NameOf(Aggregator aggregator);
std::optional<Aggregator> ParseAggregator(std::string_view name);

struct Buckets {
  // The start of the first bucket may be negative.
  int64_t StartOf(int64_t time) const;
  // The first time after the bucket, or kLastTime.
  int64_t EndOf(int64_t start) const { return start > kLastTime - duration ? kLastTime : start + duration; }

  int64_t duration = 1, alignment = 0;
};

// The valid samples next to a bucket.
struct Neighbours {
  std::optional<Sample> before, after;
  // If only one of them exists: half the time between it and the next valid sample beyond it, or 0.
  int64_t reach = 0;
};

struct Accumulator {
  // The samples must come in order of time, forwards or backwards.
  void Add(Sample sample);
  // For an accumulator of which only the fields of Redis's payload are known: the other sums follow from those.
  void UsePlainSums();
  // Whether the aggregator has seen anything.
  bool HasResult(Aggregator aggregator) const;
  // `covered` is the part of the bucket that the time-weighted average spans, from its start to its end.
  double Result(Aggregator aggregator, Interval covered = {}, const Neighbours& neighbours = {}) const;

  uint64_t count = 0, nan_count = 0;
  double sum = 0, sum_of_squares = 0;
  // Of the distances from the first value added. The plain sums lose the variance of large values that are close.
  double origin = 0, distances = 0, squared_distances = 0;
  double scaled_sum = 0;  // stays finite when `sum` overflows
  double min = std::numeric_limits<double>::max(), max = std::numeric_limits<double>::lowest();
  Sample first = {}, last = {};
  double area = 0;  // below the line from `first` to `last`
};

}  // namespace tessera::time_series
