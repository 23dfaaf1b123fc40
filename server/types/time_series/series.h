// A time series: samples, settings, labels and compaction rules.
//
// A rule belongs to the source series and names its destination, and the destination names its source. The rule acts
// only while both agree. Deleting, expiring or copying either key therefore needs no clean-up.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/types/time_series/labels.h"
#include "server/types/time_series/range.h"
#include "server/types/time_series/type.h"
#include "server/types/typed_value.h"

namespace tessera::time_series {

// With the numbers of Redis's payload.
enum class DuplicatePolicy : uint8_t { kBlock = 1, kLast, kFirst, kMin, kMax, kSum };
inline constexpr std::string_view kPolicyNames[] = {"block", "last", "first", "min", "max", "sum"};
inline std::string_view NameOf(DuplicatePolicy policy) { return kPolicyNames[static_cast<size_t>(policy) - 1]; }

inline constexpr int64_t kChunkBytesMin = 48, kChunkBytesMax = 1 << 20;

struct Settings {
  int64_t retention_ms = 0;  // 0: for ever
  int64_t chunk_bytes = 0;   // of the chunks in a payload
  DuplicatePolicy policy = DuplicatePolicy::kBlock;
  // With the policy `last`, a new sample that is this close to the last one is dropped.
  int64_t ignored_ms = 0;
  double ignored_difference = 0;
};

struct Rule {
  std::string destination;
  Aggregator aggregator = Aggregator::kMin;
  Buckets buckets;
  // The bucket of the latest sample. It reaches the destination when a sample opens a later one.
  std::optional<int64_t> open_start;
  Accumulator open;
};

// The change of a bucket whose older samples are past the retention. `before` and `after` cover the retained ones.
struct Correction {
  // Whether the bucket's result can be corrected without its older samples.
  static bool IsPossible(Aggregator aggregator);
  double Apply(Aggregator aggregator, double result) const;
  void Apply(Accumulator& bucket) const;

  Accumulator before, after;
};

// What a change of a series means for the destination of one of its rules.
struct Compaction {
  std::string destination;
  std::optional<Interval> erased;  // first
  std::vector<Sample> samples;
  // In place of those, for a bucket that cannot be computed again.
  struct Corrected {
    int64_t time;
    Aggregator aggregator;
    Correction correction;
  };
  std::optional<Corrected> corrected;
};

class Series final : public TypedValue<Series, kType> {
 public:
  explicit Series(bool compressed) : samples_(compressed) {}
  static std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version);

  enum class Added : uint8_t { kYes, kIgnored, kTooOld, kBlocked, kMixesNan };
  // `policy` decides if the series has a sample with that time.
  Added Add(Sample sample, DuplicatePolicy policy, std::vector<Compaction>& compactions);
  // Whether the sample is within the limits of IGNORE.
  bool IsInsignificant(Sample sample) const;
  uint64_t Delete(Interval interval, std::vector<Compaction>& compactions);
  // In a destination.
  void Apply(const Compaction& compaction);
  void ApplyRetention();

  const Samples& samples() const { return samples_; }
  const Rule* FindRule(std::string_view destination) const;
  // Whether the rule's bucket at this time begins before the retention period.
  bool IsPartlyDropped(const Rule& rule, int64_t time) const;
  // The result of the rule's open bucket so far.
  std::optional<Sample> OpenResult(const Rule& rule, std::optional<Sample> next = {}) const;

  uint64_t size() const override { return samples_.chunks().size(); }
  size_t MemoryBytes() const override;
  size_t FreeEffort() const override { return 1 + 2 * samples_.chunks().size(); }
  SaveSteps Save() const override { return SaveWithKey({}); }
  SaveSteps SaveWithKey(std::string_view key) const override;

  const Labels& labels() const { return *labels_; }
  void SetLabels(Labels labels);

  Settings settings;
  std::vector<Rule> rules;
  // Empty if it is unknown, because the oldest payloads lack it. The first rule that writes here then claims the
  // series.
  std::optional<std::string> source;
  bool has_known_source() const { return source && !source->empty(); }

 private:
  // For a sample that is not later than the last one.
  void Insert(Sample late, std::vector<Compaction>& compactions);
  void Advance(Rule& rule, Sample appended, std::vector<Compaction>& compactions) const;
  void Recompute(Rule& rule, Interval changed, std::vector<Compaction>& compactions) const;
  void Correct(Rule& rule, int64_t start, const Accumulator& before, std::vector<Compaction>& compactions) const;
  void Reopen(Rule& rule) const;
  Accumulator Accumulate(const Buckets& buckets, int64_t start) const;
  Accumulator OpenBucket(const Rule& rule) const;
  Accumulator PreciseOpenBucket(const Rule& rule) const;

  Samples samples_;
  CopyOnWrite<Labels> labels_{Labels()};
  size_t label_bytes_ = 0;
};

}  // namespace tessera::time_series
