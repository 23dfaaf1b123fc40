// The commands that add and delete samples. They propagate the timestamps that they used.
#include <cmath>
#include <vector>

#include "server/types/item_steps.h"
#include "server/types/time_series/commands.h"

namespace tessera::time_series {
namespace {

constexpr std::string_view kNotASeries = "ERR TSDB: the key is not a TSDB key";

int64_t NextSampleTime(const CommandContext& ctx, protocol::ArgReader& args) {
  if (args.Check("*")) return ctx.now.unix_ms;
  const int64_t time = args.NextInt("ERR TSDB: invalid timestamp");
  if (time < 0) args.Fail("ERR TSDB: invalid timestamp, must be a nonnegative integer");
  return time;
}

Sample NextSample(const CommandContext& ctx, protocol::ArgReader& args) {
  constexpr std::string_view kBadValue = "ERR TSDB: invalid value";
  const int64_t time = NextSampleTime(ctx, args);
  if (args.Check("NaN") || args.Check("-NaN") || args.Check("+NaN")) return {time, kNan};
  const double value = args.NextDouble(kBadValue);
  if (!std::isfinite(value)) args.Fail(kBadValue);
  return {time, value};
}

void WriteCompactions(CommandContext& ctx, std::string_view source, const std::vector<Compaction>& compactions) {
  for (const Compaction& compaction : compactions) {
    if (!AreLinked(ctx, source, compaction.destination)) continue;
    Edit<Series> destination(ctx, compaction.destination);
    if (!destination->has_known_source()) destination->source = source;
    destination->Apply(compaction);
    if (!destination.Commit()) continue;
    ctx.SignalKey(compaction.destination);
    if (!compaction.samples.empty() || compaction.corrected) ctx.Notify('d', "ts.add:dest", compaction.destination);
  }
}

bool HasDestinationInTransit(CommandContext& ctx, std::string_view key, const Series* series) {
  return series != nullptr && !series->rules.empty() && HasLinkInTransit(ctx, key, *series);
}

// Whether a rule that passes `test` has a bucket at this time that is partly past the retention.
template <typename Test>
bool HasPartlyDroppedBucket(CommandContext& ctx, std::string_view key, const Series& series, int64_t time, Test test) {
  return !IsReplay(ctx.session) && std::ranges::any_of(series.rules, [&](const Rule& rule) {
    return series.IsPartlyDropped(rule, time) && test(rule) && AreLinked(ctx, key, rule.destination);
  });
}

// The sample would change a written bucket, whose result can be neither computed again nor corrected.
bool IsTooLate(CommandContext& ctx, std::string_view key, const Series& series, int64_t time) {
  return HasPartlyDroppedBucket(ctx, key, series, time, [time](const Rule& rule) {
    return !Correction::IsPossible(rule.aggregator) && rule.open_start && rule.buckets.StartOf(time) < *rule.open_start;
  });
}

// Adds a sample to a series that exists, and replies. Returns whether the series changed.
bool AddSample(CommandContext& ctx, std::string_view key, const Series& stored, Sample sample,
               std::optional<DuplicatePolicy> policy, std::string_view event) {
  // IGNORE also applies if only the command has the policy LAST. A stored AOF may have such a sample, which was kept.
  if (policy == DuplicatePolicy::kLast && stored.IsInsignificant(sample) && !IsReplay(ctx.session)) {
    ctx.reply.Integer(stored.samples().last().time);
    return false;
  }
  const bool too_late = IsTooLate(ctx, key, stored, sample.time);
  std::vector<Compaction> compactions;
  Edit<Series> series(ctx, key);
  const Series::Added added =
      too_late ? Series::Added::kTooOld : series->Add(sample, policy.value_or(series->settings.policy), compactions);
  const int64_t time = added == Series::Added::kIgnored ? series->samples().last().time : sample.time;
  if (!series.Commit(added == Series::Added::kYes)) return false;
  switch (added) {
    case Series::Added::kTooOld:
      ctx.reply.Error("ERR TSDB: Timestamp is older than retention");
      return false;
    case Series::Added::kBlocked:
    case Series::Added::kMixesNan:
      ctx.reply.Error(
          "ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, or either "
          "current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM");
      return false;
    case Series::Added::kIgnored:
      ctx.reply.Integer(time);
      return false;
    case Series::Added::kYes:
      break;
  }
  WriteCompactions(ctx, key, compactions);
  ctx.SignalKey(key);
  ctx.Notify('d', event, key);
  ctx.reply.Integer(time);
  return true;
}

// Null after an error reply.
const Series* FindOrCreate(CommandContext& ctx, const GivenSettings& given) {
  const std::string_view key = ctx.argv[1];
  if (!ctx.FindForWrite(key) && !CreateSeriesWithRules(ctx, key, given)) return nullptr;
  const Series* series = ValueIf<Series>(ctx.FindForWrite(key));
  if (series != nullptr && !HasDestinationInTransit(ctx, key, series)) return series;
  ctx.reply.Error(series == nullptr ? kNotASeries : kLinkInTransit);
  return nullptr;
}

void Increment(CommandContext& ctx, double sign, std::string_view event) {
  constexpr std::string_view kBadIncrement = "ERR TSDB: invalid increase/decrease value";
  protocol::ArgReader args(ctx.argv, 2);
  const double increment = args.NextDouble(kBadIncrement);
  if (!std::isfinite(increment)) args.Fail(kBadIncrement);
  GivenSettings given;
  while (args.HasNext()) given.ReadNext(ctx, args);
  const std::string_view timestamp[] = {given.timestamp.value_or("*")};
  protocol::ArgReader time_args(timestamp, 0);
  const int64_t time = NextSampleTime(ctx, time_args);
  if (!time_args.ok()) args.Fail(time_args.error());
  if (!args.ok()) return ctx.reply.Error(args.error());
  const Series* series = FindOrCreate(ctx, given);
  if (series == nullptr) return;
  const Sample last = series->samples().empty() ? Sample{} : series->samples().last();
  if (time < last.time)
    return ctx.reply.Error("ERR TSDB: timestamp must be equal to or higher than the maximum existing timestamp");
  if (std::isnan(last.value)) return ctx.reply.Error("ERR TSDB: cannot increment/decrement NaN value");
  if (AddSample(ctx, ctx.argv[1], *series, {time, last.value + sign * increment}, DuplicatePolicy::kLast, event))
    ctx.Propagate({event, ctx.argv[1], ctx.argv[2], "TIMESTAMP", NumberText(time)});
}

}  // namespace

void Add(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv, 2);
  const Sample sample = NextSample(ctx, args);
  GivenSettings given;
  while (args.HasNext()) given.ReadNext(ctx, args);
  if (!args.ok()) return ctx.reply.Error(args.error());
  const Series* series = FindOrCreate(ctx, given);
  if (series == nullptr) return;
  if (!AddSample(ctx, ctx.argv[1], *series, sample, given.on_duplicate, "ts.add")) return;
  if (given.on_duplicate)
    ctx.Propagate(
        {"TS.ADD", ctx.argv[1], NumberText(sample.time), ctx.argv[3], "ON_DUPLICATE", NameOf(*given.on_duplicate)});
  else
    ctx.Propagate({"TS.ADD", ctx.argv[1], NumberText(sample.time), ctx.argv[3]});
}

void AddMany(CommandContext& ctx) {
  if (ctx.argv.size() % 3 != 1) return RefuseArity(ctx);
  // Clients repeat the whole command after TRYAGAIN, so it must not have added a sample.
  for (size_t at = 1; at < ctx.argv.size() && ctx.keyspace.cluster(); at += 3)
    if (HasDestinationInTransit(ctx, ctx.argv[at], ValueIf<Series>(ctx.db().Peek(ctx.argv[at]))))
      return ctx.reply.Error(kLinkInTransit);
  const NumberText now(ctx.now.unix_ms);
  std::vector<std::string_view> command = {"TS.MADD"};
  ctx.reply.Array(static_cast<int64_t>(ctx.argv.size() / 3));
  ItemSteps steps(ctx);
  for (size_t at = 1; at < ctx.argv.size(); at += 3) {
    steps.Count();
    const std::string_view key = ctx.argv[at], time = ctx.argv[at + 1];
    protocol::ArgReader args(ctx.argv, at + 1);
    const Sample sample = NextSample(ctx, args);
    const Series* series = ValueIf<Series>(ctx.FindForWrite(key));
    if (series == nullptr) args.Fail(kNotASeries);
    if (!args.ok())
      ctx.reply.Error(args.error());
    else if (AddSample(ctx, key, *series, sample, std::nullopt, "ts.add"))
      command.insert(command.end(), {key, time == "*" ? now : time, ctx.argv[at + 2]});
  }
  if (command.size() > 1) ctx.PropagateIn(ctx.session.db, command);
}

void IncrementBy(CommandContext& ctx) { Increment(ctx, 1, "ts.incrby"); }

void DecrementBy(CommandContext& ctx) { Increment(ctx, -1, "ts.decrby"); }

void Delete(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  protocol::ArgReader args(ctx.argv, 2);
  const Interval interval = NextInterval(args);
  if (!args.ok()) return ctx.reply.Error(args.error());
  const Series* stored = ValueOrError<Series>(ctx, ctx.FindForWrite(key), kNoSeries);
  if (stored == nullptr) return;
  if (HasDestinationInTransit(ctx, key, stored)) return ctx.reply.Error(kLinkInTransit);
  // Without the latest samples, the bucket of an earlier one is computed again.
  int64_t earliest = interval.from;
  if (const Samples& samples = stored->samples(); !samples.empty() && interval.to >= samples.last().time)
    if (const std::optional<Sample> last = samples.First({0, interval.from - 1}, Direction::kReverse);
        last && interval.from <= samples.last().time)
      earliest = last->time;
  if (HasPartlyDroppedBucket(ctx, key, *stored, earliest, [](const Rule&) { return true; }))
    return ctx.reply.Error(
        "ERR TSDB: Can't delete an event which is older than retention time, in such case no valid way to update the "
        "downsample");
  std::vector<Compaction> compactions;
  Edit<Series> series(ctx, key);
  const uint64_t deleted = series->Delete(interval, compactions);
  if (!series.Commit(deleted)) return;
  WriteCompactions(ctx, key, compactions);
  if (deleted > 0) ctx.Notify('d', "ts.del", key);
  ctx.reply.Integer(static_cast<int64_t>(deleted));
}

}  // namespace tessera::time_series
