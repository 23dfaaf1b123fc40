#include "server/search/options.h"

#include "protocol/glob.h"
#include "server/config/option_builders.h"
#include "server/config/options.h"
#include "server/search/commands/commands.h"
#include "server/types/handlers.h"

namespace tessera::search {
namespace {

using config::kReadAsText;

constexpr config::Choice kTimeoutPolicies[] = {{"fail", 0}, {"return", 1}};

constexpr config::Option kTimeoutOption =
    config::Heading("Search", config::Int<kReadAsText>("search-timeout", "500", 0, INT32_MAX))
        .Described("The time limit of a query in milliseconds, unless it gives TIMEOUT. 0 means no limit.");
constexpr config::Option kOnTimeoutOption = config::Enum<kReadAsText>("search-on-timeout", "fail", kTimeoutPolicies)
                                                .Described(
                                                    "Whether a query that times out fails, or returns the results that "
                                                    "it has found. FT.HYBRID always returns them, with a warning.");
constexpr config::Option kDialectOption = config::Int<kReadAsText>("search-default-dialect", "1", 1, 4)
                                              .Described("The dialect of a query that does not give DIALECT.");
constexpr config::Option kPrefixOption = config::Int<kReadAsText>("search-min-prefix", "2", 1, INT32_MAX)
                                             .Described("A shorter prefix, suffix or infix matches nothing.");
constexpr config::Option kExpansionsOption =
    config::Int<kReadAsText>("search-max-prefix-expansions", "200", 1, INT32_MAX)
        .Described("The most words or tags that one prefix, suffix, wildcard or fuzzy term stands for.");
constexpr config::Option kResultsOption =
    config::Int<kReadAsText>("search-max-search-results", "1000000", 0, INT64_MAX)
        .Described("The highest sum of the offset and the count in the LIMIT of FT.SEARCH.");

constexpr config::Option kSearchOptions[] = {kTimeoutOption, kOnTimeoutOption,  kDialectOption,
                                             kPrefixOption,  kExpansionsOption, kResultsOption};

struct OlderName {
  std::string_view name;
  const config::Option* option;
};
constexpr OlderName kOlderNames[] = {{"TIMEOUT", &kTimeoutOption},          {"ON_TIMEOUT", &kOnTimeoutOption},
                                     {"DEFAULT_DIALECT", &kDialectOption},  {"MINPREFIX", &kPrefixOption},
                                     {"MAXEXPANSIONS", &kExpansionsOption}, {"MAXPREFIXEXPANSIONS", &kExpansionsOption},
                                     {"MAXSEARCHRESULTS", &kResultsOption}};

void ReplyOptions(CommandContext& ctx, bool with_help) {
  std::vector<const OlderName*> found;
  for (const OlderName& older : kOlderNames)
    if (protocol::GlobMatch(ctx.argv[2], older.name, protocol::GlobCase::kInsensitive)) found.push_back(&older);
  const bool as_map = ctx.reply.version() == 3;
  as_map ? ctx.reply.Map(std::ssize(found)) : ctx.reply.Array(std::ssize(found));
  for (const OlderName* older : found) {
    if (!as_map) ctx.reply.Array(with_help ? 5 : 2);
    ctx.reply.SimpleString(older->name);
    if (with_help) {
      if (as_map) ctx.reply.Map(2);
      ctx.reply.SimpleString("Description");
      ctx.reply.SimpleString(older->option->description);
      ctx.reply.SimpleString("Value");
    }
    ctx.reply.Bulk(config::OptionText(ctx.config, *older->option));
  }
}

void FtConfig(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv);
  if (args.Check("GET")) return ReplyOptions(ctx, false);
  if (args.Check("HELP")) return ReplyOptions(ctx, true);
  if (!args.Check("SET") || args.Remaining() != 2) return ctx.reply.Error("No such configuration action");
  for (const OlderName& older : kOlderNames) {
    if (!args.Check(older.name)) continue;
    const std::string_view pair[] = {older.option->name, args.Next()};
    const std::string error = ctx.services.options.Set(pair, {});
    return error.empty() ? ctx.reply.Ok() : ctx.reply.Error(error);
  }
  ctx.reply.Error("Invalid option " + std::string(args.Peek()));
}

constexpr CommandRow kConfigCommands[] = {
    SearchCommand("ft.config", -3, kAdmin | kNoScript, FtConfig, "Gets or sets a search option by its older name."),
};

}  // namespace

Settings SettingsOf(const config::Config& config) {
  return {.timeout_ms = IntegerOption(config, kTimeoutOption),
          .partial_on_timeout = config::OptionText(config, kOnTimeoutOption) == "return",
          .dialect = static_cast<int>(IntegerOption(config, kDialectOption)),
          .prefix_length_min = static_cast<size_t>(IntegerOption(config, kPrefixOption)),
          .expansions_max = static_cast<size_t>(IntegerOption(config, kExpansionsOption))};
}

uint64_t SearchResultsMax(const config::Config& config) {
  return static_cast<uint64_t>(IntegerOption(config, kResultsOption));
}

std::span<const config::Option> Options() { return kSearchOptions; }
std::span<const CommandRow> ConfigCommands() { return kConfigCommands; }

}  // namespace tessera::search
