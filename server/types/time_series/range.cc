#include "server/types/time_series/range.h"

#include <algorithm>
#include <cmath>
#include <functional>

namespace tessera::time_series {
namespace {

// Of a time or a value in Rows, whose vectors have spare capacity.
constexpr size_t kCellBytes = 12;

class Query {
 public:
  Query(const Samples& samples, const RangeQuery& query, ByteBudget& budget, std::optional<Sample> latest)
      : samples_(samples),
        query_(query),
        budget_(budget),
        latest_(latest),
        reverse_(query.direction == Direction::kReverse) {}

  Rows Raw() const {
    Rows rows;
    Scan(query_.interval, query_.direction, [&](Sample sample) {
      rows.times.push_back(sample.time);
      rows.values.push_back(sample.value);
      return budget_.Take(2 * kCellBytes) && rows.size() < query_.count;
    });
    return rows;
  }

  Rows Aggregated() const {
    std::vector<Bucket> buckets;
    {
      const ByteBudget::Scope scope(budget_);
      buckets = Collect();
    }
    if (query_.with_empty && !budget_.exceeded() && !AddEmpty(buckets)) budget_.Fail(kTooManyBuckets);
    uint64_t rows = 0;
    for (const Bucket& bucket : buckets) rows += bucket.repeats;
    return budget_.Take(rows, (1 + query_.aggregators.size()) * kCellBytes) ? RowsOf(buckets) : Rows();
  }

 private:
  struct Bucket {
    int64_t start;
    Accumulator samples;
    uint64_t repeats = 1;  // a run of empty buckets is one entry
  };

  bool Passes(Sample sample) const {
    if (query_.times && !std::ranges::binary_search(*query_.times, sample.time)) return false;
    return !query_.values || (sample.value >= query_.values->first && sample.value <= query_.values->second);
  }

  void Scan(Interval interval, Direction direction, const std::function<bool(Sample)>& visit) const {
    if (query_.times)
      interval = {std::max(interval.from, query_.times->front()), std::min(interval.to, query_.times->back())};
    bool more = true;
    const auto filtered = [&](Sample sample) { return more = !Passes(sample) || visit(sample); };
    const bool has_latest = latest_ && latest_->time >= interval.from && latest_->time <= interval.to;
    if (has_latest && direction == Direction::kReverse) filtered(*latest_);
    if (more) samples_.Scan(interval, direction, filtered);
    if (more && has_latest && direction == Direction::kForward) filtered(*latest_);
  }

  bool HasResult(const Bucket& bucket) const {
    return std::ranges::any_of(query_.aggregators, [&](Aggregator one) { return bucket.samples.HasResult(one); });
  }

  // The buckets that have samples, in the order of the reply.
  std::vector<Bucket> Collect() const {
    std::vector<Bucket> buckets;
    uint64_t complete = 0;
    Scan(query_.interval, query_.direction, [&](Sample sample) {
      const int64_t start = query_.buckets.StartOf(sample.time);
      if (buckets.empty() || buckets.back().start != start) {
        if (!buckets.empty() && HasResult(buckets.back()) && ++complete == query_.count) return false;
        if (!budget_.Take(sizeof(Bucket) + sizeof(Neighbours))) return false;
        buckets.push_back({start, {}});
      }
      buckets.back().samples.Add(sample);
      return true;
    });
    return buckets;
  }

  int64_t Step(int64_t start, uint64_t steps) const {
    const uint64_t distance = steps * static_cast<uint64_t>(query_.buckets.duration);
    return static_cast<int64_t>(static_cast<uint64_t>(start) + (reverse_ ? -distance : distance));
  }

  std::optional<int64_t> FirstTime(Direction direction) const {
    std::optional<int64_t> time;
    Scan({}, direction, [&](Sample sample) {
      time = sample.time;
      return false;
    });
    return time;
  }

  // Only the gaps between samples that pass the filters are filled. Those samples may lie outside the range.
  bool AddEmpty(std::vector<Bucket>& buckets) const {
    const std::optional<int64_t> first = FirstTime(Direction::kForward);
    if (!first) return true;
    const int64_t from = std::max(query_.interval.from, *first);
    const int64_t to = std::min(query_.interval.to, *FirstTime(Direction::kReverse));
    if (from > to) return true;
    const int64_t origin = query_.buckets.StartOf(reverse_ ? to : from);
    const auto index_of = [&](int64_t start) {
      const uint64_t distance = static_cast<uint64_t>(start) - static_cast<uint64_t>(origin);
      return (reverse_ ? -distance : distance) / static_cast<uint64_t>(query_.buckets.duration);
    };
    const uint64_t total = std::min(query_.count, index_of(query_.buckets.StartOf(reverse_ ? from : to)) + 1);
    if (total > kEmptyBucketsMax / query_.aggregators.size() + buckets.size()) return false;
    std::vector<Bucket> all;
    uint64_t next = 0;
    const auto fill_up_to = [&](uint64_t index) {
      if (next < index) all.push_back({Step(origin, next), {}, index - next});
      next = index + 1;
    };
    for (const Bucket& bucket : buckets) {
      if (index_of(bucket.start) >= total) break;
      fill_up_to(index_of(bucket.start));
      all.push_back(bucket);
    }
    fill_up_to(total);
    buckets = std::move(all);
    return true;
  }

  std::optional<Sample> FirstValid(Interval interval, Direction direction) const {
    std::optional<Sample> found;
    Scan(interval, direction, [&](Sample sample) {
      if (!std::isnan(sample.value)) found = sample;
      return !found;
    });
    return found;
  }

  // The part of a bucket within the range. `to` is its end, where the next bucket starts.
  Interval Covered(int64_t start) const {
    return {std::max(start, query_.interval.from), std::min(query_.buckets.EndOf(start), query_.interval.to)};
  }

  std::vector<Neighbours> NeighboursOf(const std::vector<Bucket>& buckets) const {
    std::vector<Neighbours> neighbours(buckets.size());
    const auto has = [&](Aggregator aggregator) { return std::ranges::count(query_.aggregators, aggregator) != 0; };
    if (buckets.empty() || !(has(Aggregator::kTimeWeighted) || (query_.with_empty && has(Aggregator::kLast))))
      return neighbours;
    const Bucket& last = buckets.back();
    const int64_t near = buckets.front().start, far = Step(last.start, last.repeats - 1);
    const int64_t from = Covered(std::min(near, far)).from;
    const int64_t to = std::min(query_.buckets.EndOf(std::max(near, far)) - 1, query_.interval.to);
    std::optional<Sample> before = FirstValid({0, from - 1}, Direction::kReverse);
    std::optional<Sample> after = FirstValid({to + 1, kLastTime}, Direction::kForward);
    for (size_t step = 0; step < buckets.size(); ++step) {
      const size_t rising = reverse_ ? buckets.size() - 1 - step : step, falling = buckets.size() - 1 - rising;
      neighbours[rising].before = before;
      neighbours[falling].after = after;
      if (buckets[rising].samples.count > 0) before = buckets[rising].samples.last;
      if (buckets[falling].samples.count > 0) after = buckets[falling].samples.first;
    }
    if (query_.with_empty && has(Aggregator::kTimeWeighted)) SetReaches(neighbours);
    return neighbours;
  }

  // An empty bucket with a neighbour on one side only lies before the first or after the last valid sample.
  void SetReaches(std::vector<Neighbours>& neighbours) const {
    const auto reach_of = [this](Direction inwards) -> int64_t {
      const bool forward = inwards == Direction::kForward;
      const std::optional<Sample> end = FirstValid({}, inwards);
      if (!end || (forward && end->time == kLastTime)) return 0;
      const auto next = FirstValid(forward ? Interval{end->time + 1, kLastTime} : Interval{0, end->time - 1}, inwards);
      return next ? std::abs(next->time - end->time) / 2 : 0;
    };
    std::optional<int64_t> of_first, of_last;
    for (Neighbours& one : neighbours) {
      if (one.before.has_value() == one.after.has_value()) continue;
      std::optional<int64_t>& reach = one.after ? of_first : of_last;
      if (!reach) reach = reach_of(one.after ? Direction::kForward : Direction::kReverse);
      one.reach = *reach;
    }
  }

  // As in Redis, twa fills a gap at either end of the range only if there are numbers on both sides of it.
  bool IsOpenGap(const Bucket& bucket, const Neighbours& neighbours) const {
    return bucket.samples.count + bucket.samples.nan_count == 0 && !(neighbours.before && neighbours.after) &&
           std::ranges::count(query_.aggregators, Aggregator::kTimeWeighted) != 0;
  }

  int64_t ReportedTime(int64_t start) const {
    using BucketTime = RangeQuery::BucketTime;
    if (query_.bucket_time == BucketTime::kEnd) return query_.buckets.EndOf(start);
    const int64_t half = query_.bucket_time == BucketTime::kMiddle ? query_.buckets.duration / 2 : 0;
    return std::max<int64_t>(0, std::min(start, kLastTime - half) + half);
  }

  Rows RowsOf(const std::vector<Bucket>& buckets) const {
    const std::vector<Neighbours> neighbours = NeighboursOf(buckets);
    Rows rows = {.width = query_.aggregators.size()};
    for (size_t i = 0; i < buckets.size(); ++i) {
      if (!query_.with_empty && !HasResult(buckets[i])) continue;
      if ((i == 0 || i + 1 == buckets.size()) && IsOpenGap(buckets[i], neighbours[i])) continue;
      for (uint64_t repeat = 0; repeat < buckets[i].repeats; ++repeat) {
        const int64_t start = Step(buckets[i].start, repeat);
        rows.times.push_back(ReportedTime(start));
        for (const Aggregator aggregator : query_.aggregators)
          rows.values.push_back(buckets[i].samples.Result(aggregator, Covered(start), neighbours[i]));
      }
    }
    return rows;
  }

  const Samples& samples_;
  const RangeQuery& query_;
  ByteBudget& budget_;
  const std::optional<Sample> latest_;
  const bool reverse_;
};

std::optional<Sample> FirstValidSample(const Samples& samples, Interval interval, Direction direction) {
  std::optional<Sample> found;
  samples.Scan(interval, direction, [&](Sample sample) {
    if (!std::isnan(sample.value)) found = sample;
    return !found;
  });
  return found;
}

}  // namespace

Rows RunQuery(const Samples& samples, const RangeQuery& query, ByteBudget& budget, std::optional<Sample> latest) {
  if (latest && !samples.empty() && latest->time <= samples.last().time) latest.reset();
  const Query run(samples, query, budget, latest);
  return query.aggregators.empty() ? run.Raw() : run.Aggregated();
}

uint64_t EstimateSteps(const Samples& samples, const RangeQuery& query) {
  if (samples.empty()) return 0;
  const uint64_t scanned = samples.EstimateCount(query.interval);
  if (query.aggregators.empty()) return query.values || query.times ? scanned : std::min(scanned, query.count);
  if (!query.with_empty) return scanned;
  const int64_t span = std::max<int64_t>(0, std::min(query.interval.to, samples.last().time) - query.interval.from);
  return scanned + std::min({static_cast<uint64_t>(span / query.buckets.duration), query.count, kEmptyBucketsMax});
}

std::optional<Sample> ValidSampleBefore(const Samples& samples, int64_t time) {
  return FirstValidSample(samples, {0, std::max<int64_t>(time, 0) - 1}, Direction::kReverse);
}

std::optional<Sample> ValidSampleAfter(const Samples& samples, int64_t time) {
  return time == kLastTime ? std::nullopt : FirstValidSample(samples, {time + 1, kLastTime}, Direction::kForward);
}

}  // namespace tessera::time_series
