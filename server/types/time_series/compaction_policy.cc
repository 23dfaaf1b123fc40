// ts-compaction-policy: the rules that a series gets when its first sample creates it.
//
//   policy = rule (";" rule)*
//   rule   = aggregator ":" bucket ":" retention [":" alignment]
//
// Each duration is a number with a unit: m for milliseconds, s, M for minutes, h or d.
#include <fmt/format.h>

#include <vector>

#include "protocol/ascii.h"
#include "server/cluster/cluster_shell.h"
#include "server/config/variable.h"
#include "server/execution/trial.h"
#include "server/types/time_series/commands.h"

namespace tessera::time_series {
namespace {

struct DefaultRule {
  Aggregator aggregator;
  Buckets buckets;
  int64_t retention_ms;
};

// Negative if the text, which is not empty, is no duration.
int64_t ParseDurationMs(std::string_view text) {
  constexpr std::string_view kUnits = "msMhd";
  constexpr int64_t kUnitMs[] = {1, 1000, 60'000, 3'600'000, 86'400'000};
  if (text == "0") return 0;
  const size_t unit = kUnits.find(text.back());
  const int64_t count = protocol::ParseInt64(text.substr(0, text.size() - 1)).value_or(-1);
  return unit == std::string_view::npos || count < 0 || count > INT64_MAX / kUnitMs[unit] ? -1 : count * kUnitMs[unit];
}

std::optional<std::vector<DefaultRule>> ParseCompactionPolicy(std::string_view text) {
  std::vector<DefaultRule> rules;
  // Scripts often pass on the backslash that hid a semicolon from their shell.
  for (const std::string& rule : config::SplitList(text, ";\\")) {
    const std::vector<std::string> parts = config::SplitList(rule, ":");
    if (parts.size() < 3 || parts.size() > 4 || rules.size() == kRulesMax) return std::nullopt;
    const std::optional<Aggregator> aggregator = ParseAggregator(parts[0]);
    const Buckets buckets = {ParseDurationMs(parts[1]), parts.size() == 4 ? ParseDurationMs(parts[3]) : 0};
    const int64_t retention_ms = ParseDurationMs(parts[2]);
    if (!aggregator || buckets.duration <= 0 || buckets.alignment < 0 || retention_ms < 0) return std::nullopt;
    rules.push_back({*aggregator, buckets, retention_ms});
  }
  return rules;
}

void CreateDestination(CommandContext& ctx, std::string_view key, std::string_view prefix, Labels labels,
                       const DefaultRule& rule) {
  const std::string aggregator = protocol::UpperAscii(NameOf(rule.aggregator));
  const std::string duration = std::to_string(rule.buckets.duration),
                    alignment = std::to_string(rule.buckets.alignment);
  std::string name = fmt::format("{}_{}_{}", prefix, aggregator, duration);
  if (rule.buckets.alignment != 0) name.append("_").append(alignment);
  if (ctx.trial != nullptr) ctx.trial->OnOtherKey(ctx.session.db, name);
  if (ctx.FindForWrite(name)) return;  // as in Redis
  labels.insert(labels.end(), {{"aggregation", aggregator}, {"time_bucket", duration}});
  if (!TryCreateSeries(ctx, name, {.retention_ms = rule.retention_ms, .labels = std::move(labels)})) return;
  AddRule(ctx, key, {.destination = name, .aggregator = rule.aggregator, .buckets = rule.buckets});
  ctx.Propagate({"TS.CREATERULE", key, name, "AGGREGATION", aggregator, duration, alignment});
}

}  // namespace

std::string_view RefuseCompactionPolicy(std::string_view text) {
  return ParseCompactionPolicy(text) ? "" : "argument must be rules such as max:1M:1d;avg:1h:30d";
}

bool CreateSeriesWithRules(CommandContext& ctx, std::string_view key, const GivenSettings& given) {
  const auto refuse = [&](std::string_view error) {
    ctx.reply.Error(error);
    return false;
  };
  const std::vector<DefaultRule> rules = *ParseCompactionPolicy(config::OptionText(ctx.config, kCompactionOption));
  std::string prefix(key);
  if (!rules.empty() && ctx.services.cluster != nullptr && !IsReplay(ctx.session)) {
    // A destination must be in the slot of its source, and its name may be taken on the node that the slot comes from.
    if (ctx.services.keyspace.hash_prefixes().TagOf(key).empty()) {
      if (key.empty() || key.find('}') != std::string_view::npos)
        return refuse("ERR TSDB: with ts-compaction-policy, this key needs a hash tag");
      prefix = fmt::format("{{{}}}", key);
    }
    if (ctx.services.cluster->core().ImportingFrom(ctx.services.keyspace.SlotOf(key)) != nullptr)
      return refuse(kLinkInTransit);
  }
  if (!TryCreateSeries(ctx, key, given)) return refuse(kOutOfMemory);
  for (const DefaultRule& rule : rules) CreateDestination(ctx, key, prefix, given.labels.value_or(Labels()), rule);
  return true;
}

}  // namespace tessera::time_series
