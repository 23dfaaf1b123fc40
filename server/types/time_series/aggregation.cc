#include "server/types/time_series/aggregation.h"

#include <algorithm>
#include <cmath>

#include "protocol/args.h"

namespace tessera::time_series {
namespace {

constexpr std::string_view kAggregatorNames[] = {"min",   "max",   "sum",   "avg",      "count",
                                                 "first", "last",  "range", "std.p",    "std.s",
                                                 "var.p", "var.s", "twa",   "countnan", "countall"};

constexpr double kSumScale = 0x1p-64;

double Elapsed(int64_t from, int64_t to) { return static_cast<double>(to - from); }

double AreaBetween(Sample a, Sample b) { return (a.value + b.value) * Elapsed(a.time, b.time) / 2; }

Sample Interpolate(Sample a, Sample b, int64_t time) {
  return {time, a.value + (b.value - a.value) * Elapsed(a.time, time) / Elapsed(a.time, b.time)};
}

// The line through the samples continues to the edges of the bucket where there is a neighbour.
double TimeWeightedAverage(const Accumulator& samples, Interval covered, const Neighbours& neighbours) {
  const auto& [before, after, reach] = neighbours;
  if (samples.count == 0) {
    if (before && !after && covered.from - before->time < reach) return before->value;
    if (after && !before && after->time - covered.to < reach) return after->value;
    if (!before || !after) return kNan;
    return (Interpolate(*before, *after, covered.from).value + Interpolate(*before, *after, covered.to).value) / 2;
  }
  const Sample start = before ? Interpolate(*before, samples.first, covered.from) : samples.first;
  const Sample end = after ? Interpolate(samples.last, *after, covered.to) : samples.last;
  if (start.time == end.time) return samples.last.value;
  return (AreaBetween(start, samples.first) + samples.area + AreaBetween(samples.last, end)) /
         Elapsed(start.time, end.time);
}

double Variance(const Accumulator& samples, double lost_degrees) {
  const auto count = static_cast<double>(samples.count);
  if (samples.count == 1) return 0;
  return std::max(count * samples.squared_distances - samples.distances * samples.distances, 0.0) /
         (count * (count - lost_degrees));
}

double Average(const Accumulator& samples) {
  const auto count = static_cast<double>(samples.count);
  if (std::isfinite(samples.sum) || !std::isfinite(samples.scaled_sum)) return samples.sum / count;
  return std::clamp(samples.scaled_sum / count / kSumScale, samples.min, samples.max);
}

}  // namespace

std::string_view NameOf(Aggregator aggregator) { return kAggregatorNames[static_cast<size_t>(aggregator) - 1]; }

std::optional<Aggregator> ParseAggregator(std::string_view name) {
  for (size_t i = 0; i < std::size(kAggregatorNames); ++i)
    if (protocol::EqualsIgnoreCase(name, kAggregatorNames[i])) return static_cast<Aggregator>(i + 1);
  return std::nullopt;
}

int64_t Buckets::StartOf(int64_t time) const {
  const int64_t past = (time - alignment) % duration;
  return time - (past < 0 ? past + duration : past);
}

void Accumulator::Add(Sample sample) {
  if (std::isnan(sample.value)) {
    ++nan_count;
    return;
  }
  if (count++ == 0) {
    first = last = sample;
    origin = min = max = sample.value;
  } else if (sample.time >= last.time) {
    area += AreaBetween(last, sample);
    last = sample;
  } else {
    area += AreaBetween(sample, first);
    first = sample;
  }
  sum += sample.value;
  sum_of_squares += sample.value * sample.value;
  const double distance = sample.value - origin;
  distances += distance;
  squared_distances += distance * distance;
  scaled_sum += sample.value * kSumScale;
  min = std::min(min, sample.value);
  max = std::max(max, sample.value);
}

void Accumulator::UsePlainSums() {
  origin = 0;
  distances = sum;
  squared_distances = sum_of_squares;
  scaled_sum = sum * kSumScale;
}

bool Accumulator::HasResult(Aggregator aggregator) const {
  if (aggregator == Aggregator::kCountNan) return nan_count > 0;
  return count > 0 || (aggregator == Aggregator::kCountAll && nan_count > 0);
}

double Accumulator::Result(Aggregator aggregator, Interval covered, const Neighbours& neighbours) const {
  const auto or_nan = [this](double value) { return count > 0 ? value : kNan; };
  switch (aggregator) {
    case Aggregator::kMin:
      return or_nan(min);
    case Aggregator::kMax:
      return or_nan(max);
    case Aggregator::kSum:
      return sum;
    case Aggregator::kAverage:
      return or_nan(Average(*this));
    case Aggregator::kCount:
      return static_cast<double>(count);
    case Aggregator::kFirst:
      return or_nan(first.value);
    case Aggregator::kLast:
      return count == 0 && neighbours.before ? neighbours.before->value : or_nan(last.value);
    case Aggregator::kRange:
      return or_nan(max - min);
    case Aggregator::kStdPopulation:
      return or_nan(std::sqrt(Variance(*this, 0)));
    case Aggregator::kStdSample:
      return or_nan(std::sqrt(Variance(*this, 1)));
    case Aggregator::kVarPopulation:
      return or_nan(Variance(*this, 0));
    case Aggregator::kVarSample:
      return or_nan(Variance(*this, 1));
    case Aggregator::kTimeWeighted:
      return TimeWeightedAverage(*this, covered, neighbours);
    case Aggregator::kCountNan:
      return static_cast<double>(nan_count);
    case Aggregator::kCountAll:
      return static_cast<double>(count + nan_count);
  }
  return kNan;
}

}  // namespace tessera::time_series
