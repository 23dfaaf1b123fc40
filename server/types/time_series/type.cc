#include "server/types/time_series/type.h"

#include "server/types/time_series/commands.h"
#include "server/types/time_series/label_index.h"

namespace tessera::time_series {
namespace {

constexpr ArgSpec Optional(std::string_view name, std::string_view token, std::span<const ArgSpec> parts = {},
                           uint8_t flags = 0) {
  return {.name = name,
          .type = parts.empty() ? ArgType::kString : ArgType::kBlock,
          .flags = static_cast<uint8_t>(kOptional | flags),
          .token = token,
          .children = parts};
}

constexpr ArgSpec kTimestampArg = {.name = "timestamp"}, kValueArg = {.name = "value", .type = ArgType::kDouble};
constexpr ArgSpec kFromArg = {.name = "fromTimestamp"}, kToArg = {.name = "toTimestamp"};
constexpr ArgSpec kLatestArg = Token("latest", "LATEST", kOptional);
constexpr ArgSpec kFilterArg = {.name = "filterExpr", .flags = kMultiple, .token = "FILTER"};
constexpr ArgSpec kDurationArg = {.name = "bucketDuration", .type = ArgType::kInteger};

constexpr ArgSpec kIgnoreParts[] = {{.name = "ignoreMaxTimediff", .type = ArgType::kInteger},
                                    {.name = "ignoreMaxValDiff", .type = ArgType::kDouble}};
constexpr ArgSpec kLabelParts[] = {{.name = "label"}, {.name = "value"}};
constexpr ArgSpec kSettingParts[] = {
    OptionalInteger("retentionPeriod", "RETENTION"), Optional("enc", "ENCODING"),
    OptionalInteger("size", "CHUNK_SIZE"),           Optional("policy", "DUPLICATE_POLICY"),
    Optional("ignore", "IGNORE", kIgnoreParts),      Optional("labels", "LABELS", kLabelParts, kMultiple)};
constexpr ArgSpec kSettingsArg = {.name = "settings", .type = ArgType::kBlock, .children = kSettingParts};

constexpr ArgSpec kLimitParts[] = {{.name = "min", .type = ArgType::kDouble},
                                   {.name = "max", .type = ArgType::kDouble}};
constexpr ArgSpec kAggregationParts[] = {Optional("align", "ALIGN"),
                                         {.name = "aggregators", .token = "AGGREGATION"},
                                         kDurationArg,
                                         Optional("bt", "BUCKETTIMESTAMP"),
                                         Token("empty", "EMPTY", kOptional)};
constexpr ArgSpec kRangeParts[] = {kFromArg,
                                   kToArg,
                                   kLatestArg,
                                   Optional("ts", "FILTER_BY_TS", {}, kMultiple),
                                   Optional("limits", "FILTER_BY_VALUE", kLimitParts),
                                   OptionalInteger("count", "COUNT"),
                                   Optional("aggregation", {}, kAggregationParts)};
constexpr ArgSpec kRangeArg = {.name = "range", .type = ArgType::kBlock, .children = kRangeParts};
constexpr ArgSpec kLabelChoices[] = {Token("withlabels", "WITHLABELS"),
                                     {.name = "label", .flags = kMultiple, .token = "SELECTED_LABELS"}};
constexpr ArgSpec kLabelsArg = {
    .name = "labels", .type = ArgType::kOneOf, .flags = kOptional, .children = kLabelChoices};
constexpr ArgSpec kGroupParts[] = {{.name = "label"}, {.name = "reducer", .token = "REDUCE"}};
constexpr ArgSpec kSampleParts[] = {kKeyArg, kTimestampArg, kValueArg};
constexpr ArgSpec kBlockParts[] = {{.name = "milliseconds", .type = ArgType::kInteger},
                                   {.name = "min_count", .type = ArgType::kInteger}};
constexpr ArgSpec kSubjectChoices[] = {Token("labels", "LABELS"), {.name = "label", .token = "VALUES"}};
constexpr ArgSpec kSourceArg = {.name = "sourceKey", .type = ArgType::kKey, .key_spec = 0};
constexpr ArgSpec kDestinationArg = {.name = "destKey", .type = ArgType::kKey, .key_spec = 0};

constexpr ArgSpec kCreateArgs[] = {kKeyArg, kSettingsArg};
constexpr ArgSpec kAddArgs[] = {kKeyArg, kTimestampArg, kValueArg, Optional("policy_ovr", "ON_DUPLICATE"),
                                kSettingsArg};
constexpr ArgSpec kAddManyArgs[] = {
    {.name = "ktv", .type = ArgType::kBlock, .flags = kMultiple, .children = kSampleParts}};
constexpr ArgSpec kIncrementArgs[] = {kKeyArg, kValueArg, Optional("timestamp", "TIMESTAMP"), kSettingsArg};
constexpr ArgSpec kDeleteArgs[] = {kKeyArg, kFromArg, kToArg};
constexpr ArgSpec kCreateRuleArgs[] = {kSourceArg,
                                       kDestinationArg,
                                       {.name = "aggregator", .token = "AGGREGATION"},
                                       kDurationArg,
                                       OptionalInteger("alignTimestamp", {})};
constexpr ArgSpec kDeleteRuleArgs[] = {kSourceArg, kDestinationArg};
constexpr ArgSpec kGetArgs[] = {kKeyArg, kLatestArg};
constexpr ArgSpec kInfoArgs[] = {kKeyArg, Token("debug", "DEBUG", kOptional)};
constexpr ArgSpec kRangeArgs[] = {kKeyArg, kRangeArg};
constexpr ArgSpec kJoinedArgs[] = {{.name = "numkeys", .type = ArgType::kInteger}, kSomeKeys[0], kRangeArg};
constexpr ArgSpec kReadArgs[] = {kKeyArg, kTimestampArg, Optional("block", "BLOCK", kBlockParts),
                                 OptionalInteger("max_count", "MAX_COUNT")};
constexpr ArgSpec kGetManyArgs[] = {kLatestArg, kLabelsArg, kFilterArg};
constexpr ArgSpec kRangeManyArgs[] = {kRangeArg, kLabelsArg, Token("excludeempty", "EXCLUDEEMPTY", kOptional),
                                      kFilterArg, Optional("groupby", "GROUPBY", kGroupParts)};
constexpr ArgSpec kQueryIndexArgs[] = {{.name = "filterExpr", .flags = kMultiple}};
constexpr ArgSpec kQueryLabelsArgs[] = {{.name = "subject", .type = ArgType::kOneOf, .children = kSubjectChoices},
                                        Optional("filterExpr", "FILTER", {}, kMultiple)};
constexpr ArgSpec kShardArgs[] = {{.name = "command"}, {.name = "arg", .flags = kMultiple}};

constexpr KeySpec kEveryThirdKey[] = {{.flags = kKeyRW | kKeyInsert, .index = 1, .last_key = -1, .step = 3}};
constexpr KeySpec kTwoKeys[] = {{.flags = kKeyRW | kKeyAccess | kKeyUpdate, .index = 1, .last_key = 1}};
constexpr KeySpec kCountedKeys[] = {
    {.flags = kKeyRO | kKeyAccess, .index = 1, .find = KeySpec::Find::kKeyNum, .first_key = 1}};

constexpr uint64_t kWrites = kWrite | kDenyOom;
constexpr std::string_view kPerRule = "O(M) with M rules, and more for a sample out of order.";
constexpr std::string_view kPerSample = "O(log(N) + K) for K samples in the range.";
constexpr std::string_view kPerSeries = "O(N) in the number of series that match.";

constexpr CommandRow ByLabel(std::string_view name, int arity, std::span<const ArgSpec> args, std::string_view since,
                             std::string_view summary) {
  return With({.forwarding = Forwarding::kAnyShard},
              WithKeys({}, KeyCommand(name, arity, kReadOnly, QueryByLabel, args, since, kPerSeries, summary)));
}

constexpr CommandRow kCommands[] = {
    KeyCommand("ts.add", -4, kWrites, Add, kAddArgs, "1.0.0", kPerRule,
               "Adds a sample to a time series, and creates the series if needed."),
    KeyCommand("ts.alter", -2, kWrites, Alter, kCreateArgs, "1.0.0", "O(N) in the number of labels.",
               "Changes the settings or labels of a time series."),
    KeyCommand("ts.create", -2, kWrites, Create, kCreateArgs, "1.0.0", "O(1)", "Creates an empty time series."),
    WithKeys(kTwoKeys, With({.forwarding = Forwarding::kOneSlot},
                            KeyCommand("ts.createrule", -6, kWrites, CreateRule, kCreateRuleArgs, "1.0.0", "O(1)",
                                       "Aggregates the future samples of one series into another."))),
    KeyCommand("ts.decrby", -3, kWrites, DecrementBy, kIncrementArgs, "1.0.0", kPerRule,
               "Adds a sample that is lower than the last one by a given value."),
    KeyCommand("ts.del", 4, kWrite, Delete, kDeleteArgs, "1.6.0", kPerSample,
               "Deletes the samples in a range of time."),
    WithKeys(kTwoKeys, With({.forwarding = Forwarding::kOneSlot},
                            KeyCommand("ts.deleterule", 3, kWrite, DeleteRule, kDeleteRuleArgs, "1.0.0", "O(1)",
                                       "Deletes a compaction rule."))),
    KeyCommand("ts.get", -2, kReadOnly | kFast, Get, kGetArgs, "1.0.0", "O(1)", "Returns the last sample."),
    KeyCommand("ts.incrby", -3, kWrites, IncrementBy, kIncrementArgs, "1.0.0", kPerRule,
               "Adds a sample that is higher than the last one by a given value."),
    KeyCommand("ts.info", -2, kReadOnly, Info, kInfoArgs, "1.0.0", "O(1)",
               "Returns the size, settings, labels and rules of a time series."),
    WithKeys(kEveryThirdKey,
             With({.splitting = {.step = 3}, .owners_reply = true, .repetition = Repetition::kForEachKey},
                  KeyCommand("ts.madd", -4, kWrites, AddMany, kAddManyArgs, "1.0.0", kPerRule,
                             "Adds samples to time series that exist."))),
    ByLabel("ts.mget", -3, kGetManyArgs, "1.0.0", "Returns the last sample of each series that matches a filter."),
    ByLabel("ts.mrange", -5, kRangeManyArgs, "1.0.0", "Returns a range of each series that matches a filter."),
    ByLabel("ts.mrevrange", -5, kRangeManyArgs, "1.4.0", "Like TS.MRANGE, with the latest samples first."),
    WithKeys(kCountedKeys, KeyCommand("ts.nrange", -5, kReadOnly, JoinedRange, kJoinedArgs, "8.10.0", kPerSample,
                                      "Returns a range of several series, joined by timestamp.")),
    WithKeys(kCountedKeys, KeyCommand("ts.nrevrange", -5, kReadOnly, JoinedReverseRange, kJoinedArgs, "8.10.0",
                                      kPerSample, "Like TS.NRANGE, with the latest samples first.")),
    ByLabel("ts.queryindex", -2, kQueryIndexArgs, "1.0.0", "Returns the keys of the series that match a filter."),
    ByLabel("ts.querylabels", -2, kQueryLabelsArgs, "8.10.0", "Returns the label names, or the values of one label."),
    KeyCommand("ts.range", -4, kReadOnly, Range, kRangeArgs, "1.0.0", kPerSample,
               "Returns the samples in a range of time, or aggregates them."),
    KeyCommand("ts.read", -3, kReadOnly | kBlocking, Read, kReadArgs, "8.10.0", kPerSample,
               "Returns the samples from a timestamp on, and can wait for them."),
    KeyCommand("ts.revrange", -4, kReadOnly, ReverseRange, kRangeArgs, "1.4.0", kPerSample,
               "Like TS.RANGE, with the latest samples first."),
    WithKeys({}, With({.forwarding = Forwarding::kRefused},
                      KeyCommand("ts._shard", -3, kReadOnly | kForNodes | kNoScript | kSystemCommand, QueryShard,
                                 kShardArgs, "8.8.0", kPerSeries, "Runs a query by labels on one shard (internal)."))),
};

constexpr std::string_view kFiles[] = {"redistimeseries.so"};

}  // namespace

const TypeDescriptor kType = {
    .name = "TSDB-TYPE",
    .module = {.name = "timeseries", .version = 80800, .files = kFiles},
    .version = 9,
    .oldest_version = 0,
    .newest_version = 9,
    .load = Series::Load,
    .feature = ModuleFeature("tessera-time-series", "time series"),
    .acl_category = "timeseries",
    .commands = kCommands,
    .options = Options(),
    .arguments = ModuleArguments(),
    .start = [](Services& services) -> std::unique_ptr<TypeState> {
      return std::make_unique<LabelIndex>(services.keyspace);
    },
    .renamed = OnRenamed,
    .rename_refusal = RenameRefusal,
};

}  // namespace tessera::time_series
