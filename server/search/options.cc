#include "server/search/options.h"

#include <array>
#include "protocol/glob.h"
#include "server/base/version.h"
#include "server/config/option_builders.h"
#include "server/config/options.h"
#include "server/records/log.h"
#include "server/search/commands/commands.h"
#include "server/types/handlers.h"

namespace tessera::search {
namespace {

using config::kReadAsText;

constexpr config::Choice kTimeoutPolicies[] = {{"fail", 0}, {"return", 1}, {"return-strict", 2}};
constexpr config::Choice kScorers[] = {{"BM25STD", 0}, {"BM25STD.NORM", 1}, {"BM25STD.TANH", 2},
                                       {"BM25", 3},    {"TFIDF", 4},        {"TFIDF.DOCNORM", 5},
                                       {"DISMAX", 6},  {"DOCSCORE", 7},     {"HAMMING", 8}};
// Redis's highest limit of results, which stands for none.
constexpr int64_t kUnlimitedResults = int64_t{1} << 31;

constexpr config::Option kTimeoutOption =
    config::Heading("Search", config::Int<kReadAsText>("search-timeout", "500", 0, INT64_MAX))
        .Described("The time limit of a query in milliseconds, unless it gives TIMEOUT. 0 means no limit.");
constexpr config::Option kOnTimeoutOption = config::Enum<kReadAsText>("search-on-timeout", "fail", kTimeoutPolicies)
                                                .Described(
                                                    "Whether a query that times out fails, or returns the results that "
                                                    "it has found. FT.HYBRID always returns them, with a warning.");
constexpr config::Option kDialectOption = config::Int<kReadAsText>("search-default-dialect", "1", 1, 4)
                                              .Described("The dialect of a query that does not give DIALECT.");
constexpr config::Option kPrefixOption = config::Int<kReadAsText>("search-min-prefix", "2", 1, INT64_MAX)
                                             .Described("A shorter prefix, suffix or infix matches nothing.");
constexpr config::Option kExpansionsOption =
    config::Int<kReadAsText>("search-max-prefix-expansions", "200", 1, INT64_MAX)
        .Described("The most words or tags that one prefix, suffix, wildcard or fuzzy term stands for.");
constexpr config::Option kResultsOption = config::Int<kReadAsText>("search-max-search-results", "1000000", 0, INT64_MAX)
                                              .Described("How far the LIMIT of FT.SEARCH can reach into the results.");
constexpr config::Option kWorkersOption =
    config::Int<kReadAsText>("search-workers", "-1", -1, 8192)
        .Described(
            "The threads that build vector graphs, analyse large documents and run long queries. 0 means none. -1 "
            "means one for each core that the process may use, up to 16.");
constexpr config::Option kRowsOption =
    config::Int<kReadAsText>("search-max-aggregate-results", "2147483648", 0, INT64_MAX)
        .Described("The most rows that FT.AGGREGATE returns. The default means no limit.");
constexpr config::Option kGroupsOption =
    config::Int<kReadAsText>("search-max-aggregate-groups", "1000000", 0, INT64_MAX)
        .Described("A GROUPBY with more groups fails. 0 means no limit.");
constexpr config::Option kScorerOption = config::Enum<kReadAsText>("search-default-scorer", "BM25STD", kScorers)
                                             .Described("The scorer of a query that does not give SCORER.");
constexpr config::Option kTanhOption = config::Int<kReadAsText>("search-bm25std-tanh-factor", "4", 1, 10000)
                                           .Described("The scorer BM25STD.TANH divides the score by this first.");
constexpr config::Option kCursorIdleOption =
    config::Int<kReadAsText>("search-cursor-max-idle", "300000", 1, INT64_MAX)
        .Described("The default and the highest MAXIDLE of a cursor, in milliseconds.");
constexpr config::Option kCursorsOption = config::Int<kReadAsText>("search-index-cursor-limit", "128", 0, INT64_MAX)
                                              .Described("The most open cursors of one index on this node.");
constexpr config::Option kStemOption =
    config::Int<kReadAsText>("search-min-stem-len", "4", 2, UINT32_MAX)
        .Described("Shorter words are indexed without their stem. An index reads it when it is defined or loaded.");
constexpr config::Option kPhoneticOption =
    config::Int<kReadAsText>("search-min-phonetic-term-len", "3", 1, INT64_MAX)
        .Described("Shorter words are indexed without their sound. An index reads it when it is defined or loaded.");
constexpr config::Option kGapOption =
    config::Int<kReadAsText>("search-multi-text-slop", "100", 0, UINT32_MAX, config::kImmutable)
        .Described("The distance in words between two texts of a JSON array.");

constexpr config::Choice kDigitsForBool[] = {{"1", 1}, {"0", 0}};

constexpr config::Option kProfileClockOption =
    config::WithSynonyms(config::Bool<kReadAsText>("search-_print-profile-clock", "yes"), kDigitsForBool)
        .Described("With no, FT.PROFILE leaves out the times and the plan, so that tests can compare its replies.");

// Reasons that several ignored options share.
constexpr std::string_view kScanPauses = "building an index pauses near maxmemory, and continues when there is room";
constexpr std::string_view kSliced =
    "long work always runs in slices or on search-workers, so other clients are served";
constexpr std::string_view kNoTrimming = "documents leave an index together with their slot";
constexpr std::string_view kNoCoordinator =
    "queries over all shards use the connections and the slot map of the node itself";
constexpr std::string_view kInMemory = "indexes are always in memory";
constexpr std::string_view kNoCollector =
    "indexes reclaim deleted documents in small steps, without a forked collector";
constexpr std::string_view kOnePool = "search-workers alone sets the threads";
constexpr std::string_view kOtherStructures = "it tunes data structures that Tessera's indexes do not use";

// The default gives the type.
constexpr config::Option Ignored(std::string_view name, std::string_view initial, std::string_view reason) {
  using config::kIgnored;
  config::Option option = config::String<kIgnored>(name, initial);
  if (initial == "yes" || initial == "no")
    option = config::WithSynonyms(config::Bool<kIgnored>(name, initial), kDigitsForBool);
  if (!initial.empty() && initial[0] <= '9') option = config::Int<kIgnored>(name, initial, 0, INT64_MAX);
  return option.Described("A setting of Redis's search module.").IgnoredBecause(reason);
}

struct SearchOption {
  config::Option option;
  std::string_view older_name = {}, implied_value = {};  // for FT.CONFIG and loadmodule
};

constexpr SearchOption kOptionTable[] = {
    {kTimeoutOption, "TIMEOUT"},
    {kOnTimeoutOption, "ON_TIMEOUT"},
    {kDialectOption, "DEFAULT_DIALECT"},
    {kPrefixOption, "MINPREFIX"},
    {kExpansionsOption, "MAXPREFIXEXPANSIONS"},
    {kResultsOption, "MAXSEARCHRESULTS"},
    {kWorkersOption, "WORKERS"},
    {kRowsOption, "MAXAGGREGATERESULTS"},
    {kGroupsOption, "MAX_AGGREGATE_GROUPS"},
    {kScorerOption, "DEFAULT_SCORER"},
    {kTanhOption, "BM25STD_TANH_FACTOR"},
    {kCursorIdleOption, "CURSOR_MAX_IDLE"},
    {kCursorsOption, "INDEX_CURSOR_LIMIT"},
    {kStemOption, "MINSTEMLEN"},
    {kPhoneticOption, "MIN_PHONETIC_TERM_LEN"},
    {kGapOption, "MULTI_TEXT_SLOP"},
    {kProfileClockOption, "_PRINT_PROFILE_CLOCK"},
    {Ignored("search-_bg-index-mem-pct-thr", "100", kScanPauses), "_BG_INDEX_MEM_PCT_THR"},
    {Ignored("search-_bg-index-oom-pause-time", "0", kScanPauses), "_BG_INDEX_OOM_PAUSE_TIME"},
    {Ignored("search-_max-foreground-timeout-limit", "60000", kSliced), "_MAX_FOREGROUND_TIMEOUT_LIMIT"},
    {Ignored("search-_max-trim-delay-ms", "5000", kNoTrimming), "_MAX_TRIM_DELAY_MS"},
    {Ignored("search-_min-trim-delay-ms", "2000", kNoTrimming), "_MIN_TRIM_DELAY_MS"},
    {Ignored("search-_numeric-ranges-parents", "0", kOtherStructures), "_NUMERIC_RANGES_PARENTS"},
    {Ignored("search-_trimming-state-check-delay-ms", "100", kNoTrimming), "_TRIMMING_STATE_CHECK_DELAY_MS"},
    {Ignored("search-bg-index-sleep-duration-us", "1", kSliced), "BG_INDEX_SLEEP_DURATION_US"},
    {Ignored("search-bg-index-sleep-gap", "100", kSliced), "BG_INDEX_SLEEP_GAP"},
    {Ignored("search-conn-per-shard", "0", kNoCoordinator), "CONN_PER_SHARD"},
    {Ignored("search-connect-timeout", "10000", kNoCoordinator), "CONNECT_TIMEOUT"},
    {Ignored("search-cursor-reply-threshold", "1", kNoCoordinator), "CURSOR_REPLY_THRESHOLD"},
    {Ignored("search-disk-buffer-percentage", "20", kInMemory)},
    {Ignored("search-disk-max-open-files", "1024", kInMemory)},
    {Ignored("search-fork-gc-clean-threshold", "100", kNoCollector), "FORK_GC_CLEAN_THRESHOLD"},
    {Ignored("search-fork-gc-retry-interval", "5", kNoCollector), "FORK_GC_RETRY_INTERVAL"},
    {Ignored("search-fork-gc-run-interval", "30", kNoCollector), "FORK_GC_RUN_INTERVAL"},
    {Ignored("search-fork-gc-sleep-before-exit", "0", kNoCollector), "FORKGC_SLEEP_BEFORE_EXIT"},
    {Ignored("search-gc-scan-size", "100", kNoCollector), "GCSCANSIZE"},
    {Ignored("search-indexer-yield-every-ops", "1000", kSliced), "INDEXER_YIELD_EVERY_OPS"},
    {Ignored("search-io-threads", "1", kNoCoordinator), "SEARCH_IO_THREADS"},
    {Ignored("search-max-doctablesize", "1000000", kOtherStructures), "MAXDOCTABLESIZE"},
    {Ignored("search-min-operation-workers", "4", kOnePool), "MIN_OPERATION_WORKERS"},
    {Ignored("search-threads", "20", kNoCoordinator), "SEARCH_THREADS"},
    {Ignored("search-tiered-hnsw-buffer-limit", "1024", kOtherStructures), "TIERED_HNSW_BUFFER_LIMIT"},
    {Ignored("search-topology-validation-timeout", "30000", kNoCoordinator), "TOPOLOGY_VALIDATION_TIMEOUT"},
    {Ignored("search-union-iterator-heap", "20", kOtherStructures), "UNION_ITERATOR_HEAP"},
    {Ignored("search-vss-max-resize", "0", kOtherStructures), "VSS_MAX_RESIZE"},
    {Ignored("search-workers-priority-bias-threshold", "1", kOnePool), "WORKERS_PRIORITY_BIAS_THRESHOLD"},
    {Ignored("search-_fallback-to-main-thread-when-block-client-unavailable", "yes", kSliced)},
    {Ignored("search-_free-resource-on-thread", "yes", "large indexes are always freed in the background"),
     "_FREE_RESOURCE_ON_THREAD"},
    {Ignored("search-_info-on-zero-indexes", "no", "it only shortens the INFO of that module")},
    {Ignored("search-_numeric-compress", "no", kOtherStructures), "_NUMERIC_COMPRESS"},
    {Ignored("search-_prioritize-intersect-union-children", "no", kOtherStructures),
     "_PRIORITIZE_INTERSECT_UNION_CHILDREN"},
    {Ignored("search-_simulate-in-flex", "no", kInMemory), "_SIMULATE_IN_FLEX"},
    {Ignored("search-disk-drop-read-cache", "no", kInMemory)},
    {Ignored("search-disk-use-direct-reads", "no", kInMemory)},
    {Ignored("search-enable-unstable-features", "no", "no feature needs to be enabled"), "ENABLE_UNSTABLE_FEATURES"},
    {Ignored("search-monitor-expiration", "yes", "indexes always follow the expiry of keys and fields")},
    {Ignored("search-no-gc", "no", kNoCollector), "NOGC", "yes"},
    {Ignored("search-no-mem-pools", "no", kOtherStructures), "NO_MEM_POOLS", "yes"},
    {Ignored("search-partial-indexed-docs", "no", kOtherStructures), "PARTIAL_INDEXED_DOCS"},
    {Ignored("search-raw-docid-encoding", "no", kOtherStructures), "RAW_DOCID_ENCODING"},
    {Ignored("search-ext-load", "", "extensions cannot be loaded, so a query cannot use their scorers or expanders"),
     "EXTLOAD"},
    {Ignored("search-friso-ini", "", "the dictionary for Chinese is built in"), "FRISOINI"},
    {Ignored("search-on-oom", "return", "a query that exceeds query-memory-limit always fails"), "ON_OOM"},
};

// Those without an option are obsolete in Redis.
constexpr config::ModuleArgument kFurtherNames[] = {{"MAXEXPANSIONS", &kExpansionsOption},
                                                    {"SAFEMODE", nullptr, "yes"},
                                                    {"CONCURRENT_WRITE_MODE", nullptr, "yes"},
                                                    {"FORK_GC_CLEAN_NUMERIC_EMPTY_NODES", nullptr, "yes"},
                                                    {"_FORK_GC_CLEAN_NUMERIC_EMPTY_NODES", nullptr},
                                                    {"GC_POLICY", nullptr},
                                                    {"MT_MODE", nullptr},
                                                    {"WORKER_THREADS", nullptr},
                                                    {"PRIVILEGED_THREADS_NUM", nullptr},
                                                    {"INDEX_THREADS", nullptr},
                                                    {"OSS_GLOBAL_PASSWORD", nullptr},
                                                    {"PARTITIONS", nullptr},
                                                    {"CLUSTER_TIMEOUT", nullptr}};

constexpr auto kSearchOptions = [] {
  std::array<config::Option, std::size(kOptionTable)> options = {};
  for (size_t i = 0; i < options.size(); ++i) options[i] = kOptionTable[i].option;
  return options;
}();

void ReplyOlderValue(CommandContext& ctx, const config::Option& option) {
  const std::string text = config::OptionText(ctx.config, option);
  if (option.kind == config::Kind::kBool) return ctx.reply.Bulk(text == "yes" ? "true" : "false");
  const bool limits_results = option.name == kResultsOption.name || option.name == kRowsOption.name;
  if (limits_results && IntegerOption(ctx.config, option) >= kUnlimitedResults) return ctx.reply.Bulk("unlimited");
  text.empty() ? ctx.reply.Null() : ctx.reply.Bulk(text);
}

void ReplyOptions(CommandContext& ctx, bool with_help) {
  std::vector<const config::ModuleArgument*> found;
  for (const config::ModuleArgument& older : ModuleArguments())
    if (older.option != nullptr && protocol::GlobMatch(ctx.argv[2], older.name, protocol::GlobCase::kInsensitive))
      found.push_back(&older);
  const bool as_map = ctx.reply.version() == 3;
  as_map ? ctx.reply.Map(std::ssize(found)) : ctx.reply.Array(std::ssize(found));
  for (const config::ModuleArgument* older : found) {
    if (!as_map) ctx.reply.Array(with_help ? 5 : 2);
    ctx.reply.SimpleString(older->name);
    if (with_help) {
      if (as_map) ctx.reply.Map(2);
      ctx.reply.SimpleString("Description");
      ctx.reply.SimpleString(older->option->description);
      ctx.reply.SimpleString("Value");
    }
    ReplyOlderValue(ctx, *older->option);
  }
}

void FtConfig(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv);
  if (args.Check("GET")) return ReplyOptions(ctx, false);
  if (args.Check("HELP")) return ReplyOptions(ctx, true);
  if (!args.Check("SET")) return ctx.reply.Error("No such configuration action");
  for (const config::ModuleArgument& older : ModuleArguments()) {
    if (!args.Check(older.name)) continue;
    const std::string_view value = args.HasNext() || older.implied_value.empty() ? args.Next() : older.implied_value;
    args.ExpectEnd();
    if (args.ok() && older.option != nullptr) {
      if ((older.option->flags & config::kImmutable) != 0) return ctx.reply.Error("Not modifiable at runtime");
      const std::string text = config::OptionValueOf(older, value);
      const std::string_view pair[] = {older.option->name, text};
      args.Fail(ctx.services.options.Set(pair, {}));
    }
    if (!args.ok()) return ctx.reply.Error(args.error());
    if (older.option == nullptr || !older.option->InEffect())
      log::Warning("The search option {} is accepted, but without effect", older.name);
    return ctx.reply.Ok();
  }
  ctx.reply.Error("Invalid option " + std::string(args.Peek()));
}

constexpr CommandRow kConfigCommands[] = {
    With({.forwarding = Forwarding::kAllNodes, .merging = Merging::kAllSucceed},
         SearchCommand("ft.config", -3, kAdmin | kNoScript, FtConfig, syntax::kConfig,
                       "Gets or sets a search option by its older name.")),
};

}  // namespace

Settings SettingsOf(const config::Config& config) {
  return {.timeout_ms = std::min<int64_t>(IntegerOption(config, kTimeoutOption), INT32_MAX),
          .partial_on_timeout = config::OptionText(config, kOnTimeoutOption) != "fail",
          .dialect = static_cast<int>(IntegerOption(config, kDialectOption)),
          .prefix_length_min = static_cast<size_t>(IntegerOption(config, kPrefixOption)),
          .expansions_max = static_cast<size_t>(IntegerOption(config, kExpansionsOption)),
          .scorer = ScorerNamed(config::OptionText(config, kScorerOption)).value_or(Scorer::kBm25Std),
          .tanh_factor = static_cast<double>(IntegerOption(config, kTanhOption))};
}

uint64_t AggregateGroupsMax(const config::Config& config) {
  return static_cast<uint64_t>(IntegerOption(config, kGroupsOption));
}

std::optional<uint64_t> AggregateResultsMax(const config::Config& config) {
  const int64_t rows = IntegerOption(config, kRowsOption);
  return rows < kUnlimitedResults ? std::optional<uint64_t>(rows) : std::nullopt;
}

WordRules WordRulesOf(const config::Config& config) {
  return {.stemmed_bytes_min = static_cast<size_t>(IntegerOption(config, kStemOption)),
          .phonetic_bytes_min = static_cast<size_t>(IntegerOption(config, kPhoneticOption)),
          .gap_between_values = static_cast<uint32_t>(IntegerOption(config, kGapOption))};
}

CursorLimits CursorLimitsOf(const config::Config& config) {
  return {.idle_ms = std::min<int64_t>(IntegerOption(config, kCursorIdleOption), INT32_MAX),
          .per_index = static_cast<size_t>(IntegerOption(config, kCursorsOption))};
}

bool ProfilesHaveTimes(const config::Config& config) {
  return config::OptionText(config, kProfileClockOption) == "yes";
}

bool ReportsVersion(const config::Config& config, int major, int minor) {
  return IsVersionAtLeast(config.redis_version, major, minor);
}

size_t WorkerCount(const config::Config& config, size_t cores) {
  constexpr size_t kAutomaticMax = 16;
  const int64_t wanted = IntegerOption(config, kWorkersOption);
  return wanted < 0 ? std::min(cores, kAutomaticMax) : static_cast<size_t>(wanted);
}

uint64_t SearchResultsMax(const config::Config& config) {
  return static_cast<uint64_t>(IntegerOption(config, kResultsOption));
}

std::span<const config::ModuleArgument> ModuleArguments() {
  static const std::vector<config::ModuleArgument> kNames = [] {
    std::vector<config::ModuleArgument> names(std::begin(kFurtherNames), std::end(kFurtherNames));
    for (const SearchOption& entry : kOptionTable)
      if (!entry.older_name.empty()) names.push_back({entry.older_name, &entry.option, entry.implied_value});
    return names;
  }();
  return kNames;
}

std::span<const config::Option> Options() { return kSearchOptions; }
std::span<const CommandRow> ConfigCommands() { return kConfigCommands; }

}  // namespace tessera::search
