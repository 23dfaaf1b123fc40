// Redis's payload of a time series. u is unsigned, d a double and s a string.
//
//   s key, u retention, u chunk size, u options (1 plain, 2 compressed), u last time, d last value, u samples,
//   u duplicate policy (from version 3), u has source, [s source], u and d limits of IGNORE (from version 8),
//   u labels, each: s name, s value
//   u rules, each: s destination, u bucket duration, u alignment (from version 6), u aggregator,
//                  u start of the open bucket, u has samples (from version 9), the aggregator's state
//   u chunks, each plain: u first time, u count, u size, s pairs of time and value
//          or compressed: u size, count, bits, first value, first time, last time, last interval, last value,
//                         leading zeros, trailing zeros, s the samples after the first (bits.h)
//
// Versions 0 and 1 (RedisTimeSeries 1.0 and 1.2) count the chunk size in samples, have nothing between the options
// (from version 1) and the labels, and end with: u samples, each: u time, d value
#include <algorithm>
#include <cmath>
#include <utility>

#include "server/base/struct_bytes.h"
#include "server/types/time_series/series.h"

namespace tessera::time_series {
namespace {

constexpr Widths kRedisWidths = {0, 5, 8, 11, 15, 32, 64};
constexpr uint64_t kPlain = 1, kCompressed = 2;
constexpr uint64_t kNoOpenBucket = ~uint64_t{0};
constexpr size_t kPlainHeaderNumbers = 3, kCompressedHeaderNumbers = 10;

void AddAll(ModulePayload& out, std::initializer_list<uint64_t> numbers) {
  for (const uint64_t number : numbers) out.AddUnsigned(number);
}

uint64_t Unsigned(int64_t number) { return static_cast<uint64_t>(number); }

// Negative if the number is out of range.
int64_t TakeTime(ModulePayload& in) { return static_cast<int64_t>(in.TakeUnsigned()); }

uint64_t CountFrom(double stored) { return stored >= 0 && stored < 0x1p62 ? static_cast<uint64_t>(stored) : 0; }

// Each aggregator has only the fields that its result needs.
void SaveOpenBucket(const Rule& rule, const Accumulator& open, ModulePayload& out) {
  switch (rule.aggregator) {
    case Aggregator::kMin:
    case Aggregator::kMax:
    case Aggregator::kRange:
      out.AddDouble(open.max);
      return out.AddDouble(open.min);
    case Aggregator::kSum:
    case Aggregator::kCount:
    case Aggregator::kCountNan:
    case Aggregator::kCountAll:
      return out.AddDouble(open.Result(rule.aggregator));
    case Aggregator::kLast:
      return out.AddDouble(open.last.value);
    case Aggregator::kFirst:
      out.AddDouble(open.first.value);
      return out.AddUnsigned(open.count == 0);
    case Aggregator::kAverage:
      out.AddDouble(open.sum);
      out.AddDouble(static_cast<double>(open.count));
      return out.AddUnsigned(0);  // 1: the first number is the average, because the sum overflowed
    case Aggregator::kTimeWeighted: {
      const int64_t start = rule.open_start.value_or(0);
      out.AddDouble(open.area);
      out.AddUnsigned(Unsigned(open.last.time));
      out.AddDouble(open.last.value);
      return AddAll(out, {Unsigned(start), Unsigned(rule.buckets.EndOf(start)), Unsigned(open.first.time),
                          Unsigned(open.last.time), 1, 1, open.count > 0});
    }
    default:
      out.AddDouble(open.sum);
      out.AddDouble(open.sum_of_squares);
      return out.AddUnsigned(open.count);
  }
}

void LoadOpenBucket(ModulePayload& in, bool has_samples, Rule& rule) {
  Accumulator& open = rule.open;
  open.count = has_samples;
  switch (rule.aggregator) {
    case Aggregator::kMin:
    case Aggregator::kMax:
    case Aggregator::kRange:
      open.max = in.TakeDouble();
      open.min = in.TakeDouble();
      return;
    case Aggregator::kSum:
      open.sum = in.TakeDouble();
      return;
    case Aggregator::kCount:
    case Aggregator::kCountAll:
      open.count = CountFrom(in.TakeDouble());
      return;
    case Aggregator::kCountNan:
      open.nan_count = CountFrom(in.TakeDouble());
      return;
    case Aggregator::kLast:
      open.last.value = in.TakeDouble();
      return;
    case Aggregator::kFirst:
      open.first.value = in.TakeDouble();
      open.count = in.TakeUnsigned() == 0;
      return;
    case Aggregator::kAverage:
      open.sum = in.TakeDouble();
      open.count = CountFrom(in.TakeDouble());
      if (in.TakeUnsigned() != 0) open.sum *= static_cast<double>(open.count);
      return;
    case Aggregator::kTimeWeighted:
      open.count = 0;
      for (int i = 0; i < 10; ++i) in.SkipNumber();
      return;
    default:
      open.sum = in.TakeDouble();
      open.sum_of_squares = in.TakeDouble();
      open.count = in.TakeUnsigned();
  }
}

void SaveRule(const Rule& rule, const Accumulator& open, ModulePayload& out) {
  out.AddString(rule.destination);
  AddAll(out,
         {Unsigned(rule.buckets.duration), Unsigned(rule.buckets.alignment), static_cast<uint64_t>(rule.aggregator),
          rule.open_start ? Unsigned(std::max<int64_t>(*rule.open_start, 0)) : kNoOpenBucket,
          open.HasResult(rule.aggregator)});
  SaveOpenBucket(rule, open, out);
}

// `numbers_after`: how many numbers lie between this rule and the next string.
std::optional<Rule> LoadRule(ModulePayload& in, int version, size_t numbers_after) {
  Rule rule = {.destination = in.TakeString()};
  rule.buckets = {TakeTime(in), version >= 6 ? TakeTime(in) : 0};
  const uint64_t aggregator = in.TakeUnsigned();
  if (rule.buckets.duration <= 0 || rule.buckets.alignment < 0 || aggregator < 1 ||
      aggregator > static_cast<uint64_t>(Aggregator::kCountAll))
    return std::nullopt;
  rule.aggregator = static_cast<Aggregator>(aggregator);
  if (const int64_t start = TakeTime(in); start >= 0) rule.open_start = rule.buckets.StartOf(start);
  if (version >= 9) {
    LoadOpenBucket(in, in.TakeUnsigned() != 0, rule);
  } else if (version < 6 && (rule.aggregator <= Aggregator::kMax || rule.aggregator == Aggregator::kRange)) {
    for (int i = 0; i < 2; ++i) in.SkipNumber();
    (void)in.TakeString();
  } else if (version < 2) {
    const int numbers = rule.aggregator >= Aggregator::kStdPopulation ? 3
                        : rule.aggregator == Aggregator::kAverage     ? 2
                                                                      : 1;
    for (int i = 0; i < numbers; ++i) in.SkipNumber();
  } else {
    for (size_t ahead = in.NumbersBeforeNextString(); ahead > numbers_after; --ahead) in.SkipNumber();
  }
  return rule;
}

void SaveChunk(std::span<const Sample> samples, bool compressed, int64_t empty_bytes, ModulePayload& out) {
  const Sample first = samples.empty() ? Sample{} : samples.front();
  std::string bytes;
  BitWriter bits;
  TimeCode times = {.last = Unsigned(first.time)};
  XorCode values = {.last = std::bit_cast<uint64_t>(first.value)};
  for (const Sample& sample : samples) {
    if (!compressed) {
      AppendStruct(sample, bytes);
    } else if (sample.time != first.time) {
      times.Write(bits, kRedisWidths, sample.time);
      values.Write(bits, sample.value);
    }
  }
  if (compressed) bytes = std::string(bits.bytes()) + std::string(8, '\0');
  if (samples.empty()) bytes.assign(static_cast<size_t>(empty_bytes), '\0');
  if (compressed)
    AddAll(out, {bytes.size(), samples.size(), bits.size(), std::bit_cast<uint64_t>(first.value), Unsigned(first.time),
                 times.last, times.interval, values.last, values.leading, values.trailing});
  else
    AddAll(out, {Unsigned(first.time), samples.size(), bytes.size()});
  out.AddString(std::move(bytes));
}

// The oldest versions allowed a timestamp to repeat. The last value counts.
bool LoadSample(ModulePayload& in, Samples& samples) {
  const Sample sample = {TakeTime(in), in.TakeDouble()};
  if (!in.ok() || sample.time < (samples.empty() ? 0 : samples.last().time)) return false;
  samples.Put(sample);
  return true;
}

bool LoadChunk(ModulePayload& in, Samples& samples) {
  const auto append = [&](Sample sample) {
    if (sample.time < 0 || (!samples.empty() && sample.time <= samples.last().time)) return false;
    samples.Put(sample);
    return true;
  };
  in.SkipNumber();
  const uint64_t count = in.TakeUnsigned();
  in.SkipNumber();
  if (!samples.compressed()) {
    const std::string bytes = in.TakeString();
    std::string_view rest = bytes;
    for (uint64_t i = 0; i < count; ++i)
      if (rest.size() < sizeof(Sample) || !append(TakeStruct<Sample>(rest))) return false;
    return in.ok();
  }
  XorCode values = {.last = in.TakeUnsigned()};
  TimeCode times = {.last = in.TakeUnsigned()};
  for (int i = 0; i < 5; ++i) in.SkipNumber();  // the state of the writer
  std::string bytes = in.TakeString();
  bytes.resize((bytes.size() + 7) / 8 * 8);
  BitReader bits(bytes);
  if (count > 0 && !append({static_cast<int64_t>(times.last), std::bit_cast<double>(values.last)})) return false;
  for (uint64_t i = 1; i < count; ++i)
    if (!append({times.Read(bits, kRedisWidths), values.Read(bits)}) || bits.overran()) return false;
  return in.ok();
}

}  // namespace

// The chunks of the payload depend only on the samples, so equal series give equal payloads.
ModuleValue::SaveSteps Series::SaveWithKey(std::string_view key) const {
  const auto per_chunk = Unsigned(std::min<int64_t>(4096, settings.chunk_bytes / (samples_.compressed() ? 4 : 16)));
  const uint64_t count = samples_.Count(), chunks = std::max<uint64_t>(1, (count + per_chunk - 1) / per_chunk);
  return [=, this, saved = uint64_t{0}, last_saved = int64_t{-1}](ModulePayload& out) mutable {
    if (saved == 0) {
      const Sample last = samples_.empty() ? Sample{} : samples_.last();
      out.AddString(std::string(key));
      AddAll(out, {Unsigned(settings.retention_ms), Unsigned(settings.chunk_bytes),
                   samples_.compressed() ? kCompressed : kPlain, Unsigned(last.time)});
      out.AddDouble(last.value);
      AddAll(out, {count, static_cast<uint64_t>(settings.policy), source.has_value()});
      if (source) out.AddString(*source);
      out.AddUnsigned(Unsigned(settings.ignored_ms));
      out.AddDouble(settings.ignored_difference);
      out.AddUnsigned(labels().size());
      for (const auto& [name, value] : labels()) {
        out.AddString(name);
        out.AddString(value);
      }
      out.AddUnsigned(rules.size());
      for (const Rule& rule : rules) SaveRule(rule, OpenBucket(rule), out);
      out.AddUnsigned(chunks);
    }
    // Several small chunks per step, because each scan decodes a whole chunk of ours.
    std::vector<Sample> next;
    const uint64_t wanted = per_chunk * ((Chunk::kSamplesMax + per_chunk - 1) / per_chunk);
    samples_.Scan({.from = last_saved + 1}, Direction::kForward, [&](Sample sample) {
      next.push_back(sample);
      return next.size() < wanted;
    });
    if (!next.empty()) last_saved = next.back().time;
    for (size_t first = 0; first < next.size() || saved == 0; first += per_chunk, ++saved)
      SaveChunk(std::span(next).subspan(first, std::min<size_t>(per_chunk, next.size() - first)), samples_.compressed(),
                settings.chunk_bytes, out);
    return saved < chunks;
  };
}

std::unique_ptr<ModuleValue> Series::Load(ModulePayload& payload, int version) {
  (void)payload.TakeString();
  Settings settings = {.retention_ms = TakeTime(payload), .chunk_bytes = TakeTime(payload)};
  auto series = std::make_unique<Series>(version >= 1 && (payload.TakeUnsigned() & kPlain) == 0);
  const bool has_chunks = version >= 2;
  if (!has_chunks)
    settings.chunk_bytes = std::clamp<int64_t>(settings.chunk_bytes, 0, kChunkBytesMax) * int64_t{sizeof(Sample)};
  for (int i = 0; has_chunks && i < 3; ++i) payload.SkipNumber();  // these follow from the samples
  // 0 stood for the server's default.
  const uint64_t policy = std::max<uint64_t>(1, version >= 3 ? payload.TakeUnsigned() : 0);
  if (has_chunks && payload.TakeUnsigned() != 0) series->source = payload.TakeString();
  if (version >= 8) {
    settings.ignored_ms = TakeTime(payload);
    settings.ignored_difference = payload.TakeDouble();
  }
  if (settings.retention_ms < 0 || settings.ignored_ms < 0 || policy > std::size(kPolicyNames)) return nullptr;
  settings.policy = static_cast<DuplicatePolicy>(policy);
  settings.chunk_bytes = std::clamp(settings.chunk_bytes / 8 * 8, kChunkBytesMin, kChunkBytesMax);
  // TS.ALTER propagates all settings, and a replica would refuse a negative difference or NaN.
  if (!(settings.ignored_difference >= 0)) settings.ignored_difference = 0;
  series->settings = settings;

  Labels labels;
  for (uint64_t left = payload.TakeUnsigned(); left > 0 && payload.ok(); --left) {
    std::string name = payload.TakeString();
    labels.emplace_back(std::move(name), payload.TakeString());
  }
  series->SetLabels(std::move(labels));
  const size_t before_chunk = 1 + (series->samples_.compressed() ? kCompressedHeaderNumbers : kPlainHeaderNumbers);
  for (uint64_t left = payload.TakeUnsigned(); left > 0; --left) {
    std::optional<Rule> rule = LoadRule(payload, version, left == 1 ? before_chunk : 0);
    if (!rule) return nullptr;
    series->rules.push_back(std::move(*rule));
  }
  for (uint64_t left = payload.TakeUnsigned(); left > 0; --left)
    if (!(has_chunks ? LoadChunk : LoadSample)(payload, series->samples_)) return nullptr;
  if (!has_chunks && series->rules.empty()) series->source = "";

  // The states of older versions of RedisTimeSeries vary, so they were skipped.
  for (Rule& rule : series->rules)
    if (rule.open_start && version < 9) series->Reopen(rule);
  series->ApplyRetention();
  return series;
}

}  // namespace tessera::time_series
