#include "server/types/time_series/series.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <utility>

namespace tessera::time_series {
namespace {

double Resolve(DuplicatePolicy policy, double stored, double added) {
  if (policy == DuplicatePolicy::kSum) return stored + added;
  if (policy == DuplicatePolicy::kMin) return std::min(stored, added);
  if (policy == DuplicatePolicy::kMax) return std::max(stored, added);
  // As in Redis, NaN does not replace a number.
  if (policy == DuplicatePolicy::kFirst) return std::isnan(stored) ? added : stored;
  return std::isnan(added) ? stored : added;
}

}  // namespace

bool Correction::IsPossible(Aggregator aggregator) {
  using enum Aggregator;
  return std::ranges::count(std::array{kMin, kMax, kSum, kCount, kFirst, kLast, kCountNan, kCountAll}, aggregator) != 0;
}

double Correction::Apply(Aggregator aggregator, double result) const {
  using enum Aggregator;
  const double old_part = before.Result(aggregator), new_part = after.Result(aggregator);
  if (aggregator != kMin && aggregator != kMax && aggregator != kFirst && aggregator != kLast)
    return result + (new_part - old_part);
  if (after.count == 0) return result;
  // The result is one sample's value. If that is none of the retained samples, it still counts.
  if (result == old_part || aggregator == kLast) return new_part;
  if (aggregator == kFirst) return result;
  return aggregator == kMin ? std::min(result, new_part) : std::max(result, new_part);
}

void Correction::Apply(Accumulator& bucket) const {
  if (bucket.count == 0 && bucket.nan_count == 0) {
    bucket = after;
    return;
  }
  bucket.count += after.count - std::min(after.count, before.count);
  bucket.nan_count = std::max(bucket.nan_count + after.nan_count, before.nan_count) - before.nan_count;
  bucket.sum += after.sum - before.sum;
  bucket.sum_of_squares += after.sum_of_squares - before.sum_of_squares;
  bucket.min = Apply(Aggregator::kMin, bucket.min);
  bucket.max = Apply(Aggregator::kMax, bucket.max);
  bucket.first.value = Apply(Aggregator::kFirst, bucket.first.value);
  if (after.count > 0) bucket.last = after.last;
}

size_t Series::MemoryBytes() const {
  return sizeof(*this) + samples_.MemoryBytes() + label_bytes_ + rules.size() * sizeof(Rule);
}

void Series::SetLabels(Labels labels) {
  label_bytes_ = 0;
  for (const auto& label : labels) label_bytes_ += sizeof label + label.first.size() + label.second.size();
  labels_ = CopyOnWrite(std::move(labels));
}

const Rule* Series::FindRule(std::string_view destination) const {
  const auto rule = std::ranges::find(rules, destination, &Rule::destination);
  return rule == rules.end() ? nullptr : &*rule;
}

bool Series::IsPartlyDropped(const Rule& rule, int64_t time) const {
  return settings.retention_ms > 0 && !samples_.empty() &&
         std::max<int64_t>(rule.buckets.StartOf(time), 0) < samples_.last().time - settings.retention_ms;
}

void Series::ApplyRetention() {
  if (settings.retention_ms > 0 && !samples_.empty()) samples_.DropBefore(samples_.last().time - settings.retention_ms);
}

bool Series::IsInsignificant(Sample sample) const {
  if (samples_.empty() || has_known_source()) return false;
  const Sample& last = samples_.last();
  return sample.time >= last.time && sample.time - settings.ignored_ms <= last.time &&
         std::abs(sample.value - last.value) <= settings.ignored_difference;
}

Series::Added Series::Add(Sample sample, DuplicatePolicy policy, std::vector<Compaction>& compactions) {
  // Before the first sample, any time is new.
  const Sample last = samples_.empty() ? Sample{-1, kNan} : samples_.last();
  if (settings.retention_ms > 0 && last.time - sample.time > settings.retention_ms) return Added::kTooOld;
  if (settings.policy == DuplicatePolicy::kLast && policy == DuplicatePolicy::kLast && IsInsignificant(sample))
    return Added::kIgnored;

  const bool appends = sample.time > last.time;
  if (const auto stored = appends ? std::nullopt : samples_.First({sample.time, sample.time}, Direction::kForward)) {
    if (policy == DuplicatePolicy::kBlock) return Added::kBlocked;
    if (policy >= DuplicatePolicy::kMin && std::isnan(stored->value) != std::isnan(sample.value))
      return Added::kMixesNan;
    sample.value = Resolve(policy, stored->value, sample.value);
  }
  if (appends) {
    samples_.Put(sample);
    for (Rule& rule : rules) Advance(rule, sample, compactions);
  } else {
    Insert(sample, compactions);
  }
  ApplyRetention();
  return Added::kYes;
}

void Series::Insert(Sample late, std::vector<Compaction>& compactions) {
  std::vector<std::optional<Accumulator>> before(rules.size());
  for (size_t i = 0; i < rules.size(); ++i)
    if (rules[i].open_start && IsPartlyDropped(rules[i], late.time))
      before[i] = Accumulate(rules[i].buckets, rules[i].buckets.StartOf(late.time));
  samples_.Put(late);
  for (size_t i = 0; i < rules.size(); ++i) {
    if (before[i])
      Correct(rules[i], rules[i].buckets.StartOf(late.time), *before[i], compactions);
    else
      Recompute(rules[i], {late.time, late.time}, compactions);
  }
}

void Series::Correct(Rule& rule, int64_t start, const Accumulator& before, std::vector<Compaction>& compactions) const {
  const Correction correction = {before, Accumulate(rule.buckets, start)};
  if (start == rule.open_start)
    correction.Apply(rule.open);
  else if (Correction::IsPossible(rule.aggregator))
    compactions.push_back(
        {.destination = rule.destination, .corrected = {{std::max<int64_t>(start, 0), rule.aggregator, correction}}});
}

uint64_t Series::Delete(Interval interval, std::vector<Compaction>& compactions) {
  // Older buckets of a destination may hold what retention has dropped here, and they stay.
  const std::optional<Sample> first = samples_.First(interval, Direction::kForward);
  const std::optional<Sample> last = samples_.First(interval, Direction::kReverse);
  if (!first || !last) return 0;
  const uint64_t deleted = samples_.Erase(interval);
  for (Rule& rule : rules) Recompute(rule, {first->time, last->time}, compactions);
  return deleted;
}

void Series::Apply(const Compaction& compaction) {
  if (compaction.erased) samples_.Erase(*compaction.erased);
  for (const Sample& sample : compaction.samples) samples_.Put(sample);
  if (const auto& corrected = compaction.corrected)
    if (const std::optional<Sample> old = samples_.First({corrected->time, corrected->time}, Direction::kForward))
      samples_.Put({old->time, corrected->correction.Apply(corrected->aggregator, old->value)});
  ApplyRetention();
}

Accumulator Series::Accumulate(const Buckets& buckets, int64_t start) const {
  Accumulator bucket;
  samples_.Scan({start, buckets.EndOf(start)}, Direction::kForward, [&](Sample sample) {
    if (buckets.StartOf(sample.time) == start) bucket.Add(sample);
    return true;
  });
  return bucket;
}

// A payload has no field for the first value of a time-weighted average, so that one always comes from the samples.
Accumulator Series::OpenBucket(const Rule& rule) const {
  const bool from_samples = rule.open_start && rule.aggregator == Aggregator::kTimeWeighted;
  return from_samples ? Accumulate(rule.buckets, *rule.open_start) : rule.open;
}

// A payload has only the plain sums, and a node that loaded one must get the same result as its primary. So the precise
// sums come from the samples, if the rule has seen just those that are retained.
Accumulator Series::PreciseOpenBucket(const Rule& rule) const {
  Accumulator open = OpenBucket(rule);
  open.UsePlainSums();
  const bool is_variance = rule.aggregator >= Aggregator::kStdPopulation && rule.aggregator <= Aggregator::kVarSample;
  const bool overflowed = rule.aggregator == Aggregator::kAverage && !std::isfinite(open.sum);
  if (!rule.open_start || !(is_variance || overflowed)) return open;
  const Accumulator retained = Accumulate(rule.buckets, *rule.open_start);
  return retained.count == open.count ? retained : open;
}

std::optional<Sample> Series::OpenResult(const Rule& rule, std::optional<Sample> next) const {
  const Accumulator open = PreciseOpenBucket(rule);
  if (!rule.open_start || !open.HasResult(rule.aggregator)) return std::nullopt;
  const Interval covered = {std::max<int64_t>(*rule.open_start, 0), rule.buckets.EndOf(*rule.open_start)};
  Neighbours neighbours;
  if (rule.aggregator == Aggregator::kTimeWeighted)
    neighbours = {ValidSampleBefore(samples_, covered.from), next && !std::isnan(next->value) ? next : std::nullopt};
  return Sample{covered.from, open.Result(rule.aggregator, covered, neighbours)};
}

void Series::Advance(Rule& rule, Sample appended, std::vector<Compaction>& compactions) const {
  const int64_t start = rule.buckets.StartOf(appended.time);
  if (rule.open_start != start) {
    if (const std::optional<Sample> closed = OpenResult(rule, appended))
      compactions.push_back({rule.destination, std::nullopt, {*closed}});
    rule.open_start = start;
    rule.open = {};
  }
  rule.open.Add(appended);
}

void Series::Reopen(Rule& rule) const {
  rule.open_start.reset();
  rule.open = {};
  if (samples_.empty()) return;
  rule.open_start = rule.buckets.StartOf(samples_.last().time);
  rule.open = Accumulate(rule.buckets, *rule.open_start);
}

void Series::Recompute(Rule& rule, Interval changed, std::vector<Compaction>& compactions) const {
  const Buckets& buckets = rule.buckets;
  if (rule.aggregator == Aggregator::kTimeWeighted) {
    if (const auto before = ValidSampleBefore(samples_, changed.from); before && !IsPartlyDropped(rule, before->time))
      changed.from = before->time;
    if (const auto after = ValidSampleAfter(samples_, changed.to)) changed.to = after->time;
  }
  // After a deletion, a closed bucket may be the open one again.
  if (!samples_.empty()) changed.from = std::min(changed.from, samples_.last().time);
  const int64_t from = buckets.StartOf(changed.from), last_start = buckets.StartOf(changed.to);
  if (!rule.open_start || last_start >= *rule.open_start) Reopen(rule);

  Compaction compaction = {rule.destination, Interval{std::max<int64_t>(from, 0), std::max<int64_t>(last_start, 0)}};
  if (rule.open_start && from < *rule.open_start) {
    // The range ends where the next bucket starts, so that the last bucket is covered whole.
    const int64_t end = std::min(buckets.EndOf(last_start), *rule.open_start);
    const RangeQuery query = {
        .interval = {std::max<int64_t>(from, 0), end}, .aggregators = {rule.aggregator}, .buckets = buckets};
    ByteBudget unlimited;
    const Rows rows = RunQuery(samples_, query, unlimited);
    for (size_t row = 0; row < rows.size() && rows.times[row] < end; ++row)
      compaction.samples.push_back({rows.times[row], rows.values[row]});
  }
  compactions.push_back(std::move(compaction));
}

}  // namespace tessera::time_series
