// TS.CREATE and TS.ALTER, and the options that supply their defaults.
#include <algorithm>
#include <utility>
#include <vector>

#include "server/config/option_builders.h"
#include "server/types/time_series/commands.h"
#include "server/types/time_series/label_index.h"
#include "server/values/types.h"

namespace tessera::time_series {
namespace {

using config::kReadAsText;
using protocol::EqualsIgnoreCase;

constexpr config::Choice kPolicyChoices[] = {{"block", 1}, {"last", 2}, {"first", 3},
                                             {"min", 4},   {"max", 5},  {"sum", 6}};
constexpr config::Choice kEncodingChoices[] = {{"compressed", 1}, {"uncompressed", 0}};

std::string_view RefuseDifference(std::string_view text) {
  return protocol::ParseDouble(text).value_or(-1) >= 0 ? "" : "argument must be a number that is not negative";
}

constexpr config::Option kRetentionOption =
    config::Heading("Time series", config::Int<kReadAsText>("ts-retention-policy", "0", 0, INT64_MAX))
        .Described("For how many milliseconds a new series keeps samples. 0 keeps all.");
constexpr config::Option kPolicyOption =
    config::Enum<kReadAsText>("ts-duplicate-policy", "block", kPolicyChoices)
        .Described("What a new series does with a second sample for one timestamp.");
constexpr config::Option kEncodingOption = config::Enum<kReadAsText>("ts-encoding", "compressed", kEncodingChoices)
                                               .Described("Whether a new series is compressed.");
constexpr config::Option kChunkOption =
    config::Int<kReadAsText>("ts-chunk-size-bytes", "4096", kChunkBytesMin, kChunkBytesMax)
        .Described("The CHUNK_SIZE of a new series. It affects files only.");
constexpr config::Option kIgnoredTimeOption = config::Int<kReadAsText>("ts-ignore-max-time-diff", "0", 0, INT64_MAX)
                                                  .Described("The first value of IGNORE for a new series.");
constexpr config::Option kIgnoredDifferenceOption =
    config::String<kReadAsText>("ts-ignore-max-val-diff", "0", 0, {}, RefuseDifference)
        .Described("The second value of IGNORE for a new series.");
constexpr config::Option kThreadsOption =
    config::Int<config::kIgnored>("ts-num-threads", "3", 1, INT32_MAX, config::kImmutable)
        .Described("Redis's threads for queries over all shards.")
        .IgnoredBecause("these queries need no threads of their own");
constexpr config::Option kOptions[] = {
    kRetentionOption,
    kPolicyOption,
    kEncodingOption,
    kChunkOption,
    kIgnoredTimeOption,
    kIgnoredDifferenceOption,
    kCompactionOption,
    kThreadsOption,
    config::String<config::kIgnored>("ts-libmr-protocol", "INTERNAL")
        .Described("Redis's protocol for queries over all shards.")
        .IgnoredBecause("the nodes use Tessera's own internal commands"),
    config::Bool<config::kIgnored>("ts-topology-events", "yes")
        .Described("How Redis's module learns of changes of the cluster.")
        .IgnoredBecause("time series are built in, and always see the current cluster")};
constexpr config::ModuleArgument kModuleArguments[] = {{"RETENTION_POLICY", &kRetentionOption},
                                                       {"DUPLICATE_POLICY", &kPolicyOption},
                                                       {"ENCODING", &kEncodingOption},
                                                       {"CHUNK_TYPE", &kEncodingOption},
                                                       {"CHUNK_SIZE_BYTES", &kChunkOption},
                                                       {"IGNORE_MAX_TIME_DIFF", &kIgnoredTimeOption},
                                                       {"IGNORE_MAX_VAL_DIFF", &kIgnoredDifferenceOption},
                                                       {"COMPACTION_POLICY", &kCompactionOption},
                                                       {"NUM_THREADS", &kThreadsOption}};

std::optional<DuplicatePolicy> ParsePolicy(std::string_view name) {
  for (size_t i = 0; i < std::size(kPolicyNames); ++i)
    if (EqualsIgnoreCase(name, kPolicyNames[i])) return static_cast<DuplicatePolicy>(i + 1);
  return std::nullopt;
}

std::optional<DuplicatePolicy> NextPolicy(protocol::ArgReader& args) {
  if (!args.HasNext()) args.Fail("ERR TSDB: Couldn't parse DUPLICATE_POLICY");
  const std::optional<DuplicatePolicy> policy = ParsePolicy(args.Next());
  if (!policy) args.Fail("ERR TSDB: Unknown DUPLICATE_POLICY");
  return policy;
}

// Client libraries send these after LABELS, and Redis applies them there.
bool EndsLabels(std::string_view argument) {
  return argument == "IGNORE" || argument == "DUPLICATE_POLICY" || argument == "ON_DUPLICATE" ||
         argument == "CHUNK_SIZE";
}

Labels NextLabels(protocol::ArgReader& args) {
  constexpr std::string_view kBadLabels = "ERR TSDB: Couldn't parse LABELS";
  Labels labels;
  while (args.HasNext() && !EndsLabels(args.Peek())) {
    if (args.Remaining() == 1 &&
        (EqualsIgnoreCase(args.Peek(), "UNCOMPRESSED") || EqualsIgnoreCase(args.Peek(), "COMPRESSED")))
      break;
    if (args.Remaining() < 2) args.Fail(kBadLabels);
    const std::string_view name = args.Next(), value = args.Next();
    if (name.empty() || value.empty() || value.find_first_of("(),") != std::string_view::npos) args.Fail(kBadLabels);
    labels.emplace_back(name, value);
  }
  return labels;
}

// Redis looks for each option among all arguments, so a label with an option's name sets that option too, unless it was
// given before. A wrong value is an error only for a name in capitals: `retention 30d` is a plausible label.
void ReadOptionsInLabels(const CommandContext& ctx, Argv labels, protocol::ArgReader& args, GivenSettings& given) {
  for (size_t i = 0; i + 1 < labels.size(); i += 2) {
    const auto read = [&]<typename T>(std::string_view name, std::optional<T> GivenSettings::* option) {
      if (given.*option || !EqualsIgnoreCase(labels[i], name)) return;
      protocol::ArgReader label(labels.subspan(i, 2), 0);
      GivenSettings found;
      found.ReadNext(ctx, label);
      if (label.ok())
        given.*option = found.*option;
      else if (labels[i] == name)
        args.Fail(label.error());
    };
    read("RETENTION", &GivenSettings::retention_ms);
    read("CHUNK_SIZE", &GivenSettings::chunk_bytes);
    read("ENCODING", &GivenSettings::compressed);
    read("DUPLICATE_POLICY", &GivenSettings::policy);
    read("ON_DUPLICATE", &GivenSettings::on_duplicate);
    if (labels[i] == "TIMESTAMP") read("TIMESTAMP", &GivenSettings::timestamp);
  }
}

// All options precede the labels, so every receiver reads them alike.
void PropagateSettings(CommandContext& ctx, std::string_view name, std::string_view key, const Series& series) {
  const Settings& settings = series.settings;
  const NumberText retention(settings.retention_ms), chunk_bytes(settings.chunk_bytes), ignored_ms(settings.ignored_ms);
  const std::string ignored_difference = protocol::DoubleText(settings.ignored_difference);
  std::vector<std::string_view> command = {name, key, "RETENTION", retention, "CHUNK_SIZE", chunk_bytes};
  command.insert(command.end(), {"ENCODING", series.samples().compressed() ? "COMPRESSED" : "UNCOMPRESSED"});
  command.insert(command.end(), {"DUPLICATE_POLICY", NameOf(settings.policy)});
  command.insert(command.end(), {"IGNORE", ignored_ms, ignored_difference, "LABELS"});
  for (const auto& [label, value] : series.labels()) command.insert(command.end(), {label, value});
  ctx.PropagateIn(ctx.session.db, command);
}

std::optional<GivenSettings> ReadSettings(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv, 2);
  GivenSettings given;
  while (args.HasNext()) given.ReadNext(ctx, args);
  if (args.ok()) return given;
  ctx.reply.Error(args.error());
  return std::nullopt;
}

}  // namespace

std::span<const config::Option> Options() { return kOptions; }
std::span<const config::ModuleArgument> ModuleArguments() { return kModuleArguments; }

void GivenSettings::ReadNext(const CommandContext& ctx, protocol::ArgReader& args) {
  if (args.Check("RETENTION")) {
    retention_ms = args.NextIntBetween(0, INT64_MAX, "ERR TSDB: Couldn't parse RETENTION");
  } else if (args.Check("CHUNK_SIZE")) {
    const int64_t bytes = args.NextInt("ERR TSDB: Couldn't parse CHUNK_SIZE");
    if (bytes < kChunkBytesMin || bytes > kChunkBytesMax || bytes % 8 != 0)
      args.Fail("ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]");
    chunk_bytes = bytes;
  } else if (args.Check("ENCODING", IsReplay(ctx.session) ? 1 : 0)) {
    compressed = args.Check("COMPRESSED");
    if (compressed == false && !args.Check("UNCOMPRESSED")) args.Fail("ERR TSDB: unknown ENCODING parameter");
  } else if (args.Check("UNCOMPRESSED")) {
    compressed = false;
  } else if (args.Check("DUPLICATE_POLICY")) {
    policy = NextPolicy(args);
  } else if (args.Check("ON_DUPLICATE")) {
    on_duplicate = NextPolicy(args);
  } else if (args.Check("IGNORE")) {
    const int64_t time = args.NextInt("ERR TSDB: Couldn't parse IGNORE");
    const double difference = args.NextDouble("ERR TSDB: Couldn't parse IGNORE");
    if (time < 0 || difference < 0) args.Fail("ERR TSDB: IGNORE arguments cannot be negative");
    ignored_ms = time;
    ignored_difference = difference;
  } else if (args.Check("TIMESTAMP")) {
    timestamp = args.HasNext() ? args.Next() : "";
  } else if (args.Check("LABELS")) {
    const size_t first = args.index();
    labels = NextLabels(args);
    // A stored AOF may have a TS.ALTER that did not apply such options. A retention would now delete samples.
    if (args.ok() && !(IsReplay(ctx.session) && ctx.row.handler == Alter))
      ReadOptionsInLabels(ctx, ctx.argv.subspan(first, 2 * labels->size()), args, *this);
    if (labels->size() > kLabelsMax && !IsReplay(ctx.session))
      args.Fail("ERR TSDB: a series can have at most 4096 labels");
  } else {
    args.Skip();
  }
}

void GivenSettings::ApplyTo(Series& series) const {
  const Settings& old = series.settings;
  series.settings = {retention_ms.value_or(old.retention_ms), chunk_bytes.value_or(old.chunk_bytes),
                     policy.value_or(old.policy), ignored_ms.value_or(old.ignored_ms),
                     ignored_difference.value_or(old.ignored_difference)};
  if (labels) series.SetLabels(*labels);
  series.ApplyRetention();
}

bool TryCreateSeries(CommandContext& ctx, std::string_view key, const GivenSettings& given) {
  const bool compressed = given.compressed.value_or(config::OptionText(ctx.config, kEncodingOption) == "compressed");
  auto series = std::make_unique<Series>(compressed);
  series->settings = {IntegerOption(ctx.config, kRetentionOption), IntegerOption(ctx.config, kChunkOption) / 8 * 8,
                      ParsePolicy(config::OptionText(ctx.config, kPolicyOption)).value_or(DuplicatePolicy::kBlock),
                      IntegerOption(ctx.config, kIgnoredTimeOption),
                      DoubleOption(ctx.config, kIgnoredDifferenceOption)};
  given.ApplyTo(*series);
  const Series& created = *series;
  if (!ctx.db().SetObject(key, std::move(series), store::Expiry::None())) return false;
  PropagateSettings(ctx, "TS.CREATE", key, created);
  return true;
}

void Create(CommandContext& ctx) {
  const std::optional<GivenSettings> given = ReadSettings(ctx);
  if (!given) return;
  if (ctx.FindForWrite(ctx.argv[1])) return ctx.reply.Error("ERR TSDB: key already exists");
  if (!TryCreateSeries(ctx, ctx.argv[1], *given)) return ctx.reply.Error(kOutOfMemory);
  ctx.Notify('d', "ts.create", ctx.argv[1]);
  ctx.reply.Ok();
}

void Alter(CommandContext& ctx) {
  const std::string_view key = ctx.argv[1];
  const std::optional<GivenSettings> given = ReadSettings(ctx);
  if (!given || ValueOrError<Series>(ctx, ctx.FindForWrite(key), kNoSeries) == nullptr) return;
  Edit<Series> series(ctx, key);
  given->ApplyTo(*series);
  if (!series.Commit()) return;
  if (given->labels) {
    ctx.services.types.StateOf<LabelIndex>(kType).Update(ctx.session.db, key);
    PropagateSettings(ctx, "TS.ALTER", key, *series);
  }
  ctx.Notify('d', "ts.alter", key);
  ctx.reply.Ok();
}

}  // namespace tessera::time_series
