#include "server/tools/copy/commands.h"

#include <fmt/format.h>

#include <algorithm>

#include "cluster/base/text.h"
#include "server/tools/cli/shared_options.h"
#include "server/tools/copy/copy.h"
#include "server/tools/deployment/proxy_port.h"

namespace tessera::tools {
namespace {

constexpr const char* kCopyHeading = "Moving from Redis, Valkey or Tessera";

Error ParseMapping(std::string_view value, DatabaseMapping& mapping) {
  const size_t equals = value.find('=');
  const bool has_source = equals != value.npos;
  if (has_source) mapping.source = Address::Parse(value.substr(0, equals));
  const std::vector<std::string_view> numbers = cluster::Split(value.substr(has_source ? equals + 1 : 0), ':', false);
  const auto parse = [](std::string_view text, int& db) { return cluster::ParseNumber(text, db) && db >= 0; };
  const bool is_valid_source = !has_source || (mapping.source && value.find('@') == value.npos);
  if (is_valid_source && numbers.size() == 2 && parse(numbers[0], mapping.from) && parse(numbers[1], mapping.to))
    return {};
  return fmt::format("'{}' is not FROM:TO or HOST:PORT=FROM:TO", Shown(value));
}

OptionList WithBothSides(const OptionList& own, Arguments& arguments) {
  const auto add_source = [&arguments](const std::string& url) {
    arguments.source_urls.push_back(url);
    return Error();
  };
  const auto add_mapping = [&arguments](const std::string& value) {
    return ParseMapping(value, arguments.database_mappings.emplace_back());
  };
  const OptionDefinition from = {"--from", "URL",
                                 "Any node, as HOST:PORT, redis://USER:PASSWORD@HOST:PORT or "
                                 "redis+sentinel://HOST:PORT/NAME. Repeat it to merge sources",
                                 add_source};
  const OptionDefinition map_db = {
      "--map-db", "FROM:TO",
      "Give a database another number on the target. HOST:PORT=FROM:TO is for one source. May be repeated",
      add_mapping};
  return Joined({own,
                 {map_db, JsonOption(arguments), TimeoutOption(arguments.to.connection)},
                 FilterOptions(arguments.filter),
                 Under("Source", Joined({{from}, LoginOptions(arguments.from.connection)})),
                 Under("Target", Joined({NodeNameOptions("--to", arguments.name, "Any node, in the same forms"),
                                         LoginOptions(arguments.to.connection)}))});
}

OptionList CopyOptions(Arguments& arguments) {
  const OptionList own = {
      FlagOption("--follow", arguments.follow, "Also copy the changes, until the cut-over"),
      FlagOption("--read-only", arguments.read_only, "Make the target refuse other writers until the copy ends"),
      FlagOption("--overwrite", arguments.overwrite, "Replace the data of the target"),
      FlagOption("--discard-target", arguments.discard_target,
                 "Overwrite even from an empty source, with too little memory, or after a cut-over from this source"),
      FlagOption("--force", arguments.discard_target, ""),
      FlagOption("--scan", arguments.scan, "Use SCAN and keyspace events, even if the source allows PSYNC"),
      DryRunOption(arguments)};
  return WithBothSides(Joined({own, FeedOptions(arguments)}), arguments);
}

OptionList CutOverOptions(Arguments& arguments) {
  return WithBothSides(
      {SecondsOption("--watch", arguments.watch_s,
                     "Refuse if a client writes to the source within this time (default 10s)"),
       FlagOption("--abandon", arguments.abandon, "End the copy at once, without the source and without any check"),
       FlagOption("--force", arguments.abandon, ""), DryRunOption(arguments)},
      arguments);
}

// As with cp, the last operand is the target.
Error TakeSideOperands(Arguments& arguments) {
  std::vector<std::string>&operands = arguments.operands, &sources = arguments.source_urls;
  if (arguments.name.empty() && !operands.empty()) {
    arguments.name.url = operands.back();
    operands.pop_back();
  }
  // A stray word, as from a pattern without quotes, must not become a further source.
  if (!operands.empty() && (!sources.empty() || operands.size() > 1))
    return "there are too many operands. To merge several sources, repeat --from";
  if (!operands.empty()) sources = operands;
  const bool lacks_source = sources.empty() || std::ranges::count(sources, "") > 0;
  if (arguments.name.empty() || (lacks_source && !arguments.abandon))
    return "name the source with --from URL, and the target with --to URL";
  return {};
}

template <auto kRun>
Exit RunWithBothSides(Arguments& arguments, Report& report) {
  if (Error error = TakeSideOperands(arguments)) return UsageError(error);
  Connector to;
  if (Error error = PrepareSide(arguments.name, arguments.to, to)) return UsageError(error);
  CopySources sources;
  if (!arguments.abandon)
    if (Error error = PrepareSources(arguments, sources)) return UsageError(error);
  LookBehindSharedPort(to, arguments.to.location);
  for (CopySource& source : sources) LookBehindSharedPort(source.connector, source.side.location);
  CopyJob job = {arguments, report, sources, {to, arguments.to.location}};
  for (const CopySource& source : sources)
    if (source.side.database || source.assumes_database_0)
      job.progress.Note(fmt::format("Only database {} of {} is copied or compared, because a URL names a database",
                                    source.side.database.value_or(0), source.Name()));
  return kRun(job);
}

}  // namespace

const CommandDefinition kCopyCommand = {
    .name = "copy",
    .heading = kCopyHeading,
    .operands = "[SOURCE-URL TARGET-URL]",
    .summary = "Copy a running deployment into Tessera, or resume a copy",
    .examples =
        "tessera-cluster copy redis://old:6379 redis://new:6379\n"
        "tessera-cluster copy --from redis://old:6379 --to redis://new:6379 --follow --read-only\n"
        "tessera-cluster copy --from redis://a:6379/0 --from redis://b:6379/3 --to redis://new:6379/0 --dry-run\n",
    .options = CopyOptions,
    .run = RunWithBothSides<RunCopy>};

const CommandDefinition kCompareCommand = {
    .name = "compare",
    .heading = kCopyHeading,
    .operands = "[SOURCE-URL TARGET-URL]",
    .summary = "Name the keys that differ between two deployments",
    .examples = "tessera-cluster compare --from redis://old:6379 --to redis://new:6379\n",
    .options = [](Arguments& arguments) { return WithBothSides({}, arguments); },
    .run = RunWithBothSides<RunCompare>};

const CommandDefinition kCutOverCommand = {
    .name = "cut-over",
    .heading = kCopyHeading,
    .operands = "[SOURCE-URL TARGET-URL]",
    .summary = "Wait for a copy, compare both sides, and end the copy",
    .examples =
        "tessera-cluster cut-over --from redis://old:6379 --to redis://new:6379\n"
        "tessera-cluster cut-over --to redis://new:6379 --abandon\n",
    .options = CutOverOptions,
    .run = RunWithBothSides<RunCutOver>};

}  // namespace tessera::tools
