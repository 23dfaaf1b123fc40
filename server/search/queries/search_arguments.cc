// The arguments of FT.SEARCH.
#include <algorithm>

#include "server/search/engine/counted.h"
#include "server/search/options.h"
#include "server/search/queries/search_request.h"

namespace tessera::search {
namespace {

using protocol::ArgReader;

struct RangeFilter {
  std::string_view field;
  std::vector<std::string_view> values;
};

RangeFilter ReadRangeFilter(ArgReader& args, size_t values) {
  RangeFilter filter{.field = args.Next()};
  while (filter.values.size() < values) filter.values.push_back(args.Next());
  return filter;
}

void ReadReturn(ArgReader& args, SearchRequest& request) {
  const std::vector<std::string> words = ReadCounted(args, "RETURN");
  if (!request.returned) request.returned.emplace();
  for (size_t i = 0; i < words.size(); ++i) {
    const std::string& path = words[i];
    if (i + 1 < words.size() && protocol::EqualsIgnoreCase(words[i + 1], "AS") && (i += 2) == words.size())
      return args.Fail("RETURN path AS name - must be accompanied with NAME");
    if (request.returned->size() == kFieldNamesMax) return args.Fail("Bad arguments for RETURN: too many fields");
    request.returned->emplace_back(path, words[i]);
  }
}

void ReadSummary(ArgReader& args, SummaryOptions& summary) {
  for (;;) {
    if (args.Check("FIELDS"))
      summary.fields = ReadFieldNames(args, "SUMMARIZE");
    else if (args.Check("FRAGS"))
      summary.fragments = args.NextInt<uint16_t>("Bad arguments for SUMMARIZE");
    else if (args.Check("LEN"))
      summary.words = args.NextInt<uint16_t>("Bad arguments for SUMMARIZE");
    else if (args.Check("SEPARATOR"))
      summary.separator = args.Next();
    else
      return;
  }
}

void ReadHighlight(ArgReader& args, HighlightOptions& highlight) {
  for (;;) {
    if (args.Check("FIELDS")) {
      highlight.fields = ReadFieldNames(args, "HIGHLIGHT");
    } else if (args.Check("TAGS")) {
      highlight.open = args.Next();
      highlight.close = args.Next();
    } else {
      return;
    }
  }
}

void ReadSearchArgument(ArgReader& args, SearchRequest& request, std::vector<RangeFilter>& filters) {
  if (args.Check("LIMIT")) {
    if (args.Remaining() < 2) args.Fail("LIMIT requires two arguments");
    request.offset = static_cast<uint64_t>(args.NextIntBetween(0, INT64_MAX, "LIMIT needs two numeric arguments"));
    request.limit = static_cast<uint64_t>(args.NextIntBetween(0, INT64_MAX, "LIMIT needs two numeric arguments"));
  } else if (args.Check("NOCONTENT")) {
    request.no_content = true;
  } else if (args.Check("WITHSCORES")) {
    request.with_scores = true;
  } else if (args.Check("WITHPAYLOADS")) {
    request.with_payloads = true;
  } else if (args.Check("WITHSORTKEYS")) {
    request.with_sort_keys = true;
  } else if (args.Check("WITHRAWIDS")) {
    request.with_ids = true;
  } else if (args.Check("RETURN")) {
    ReadReturn(args, request);
  } else if (args.Check("SORTBY")) {
    if (request.sort_by) return args.Fail("Multiple SORTBY steps are not allowed");
    if (!args.HasNext()) return args.Fail("Bad SORTBY arguments");
    const std::string_view name = args.Next();
    request.sort_by = name.substr(name.starts_with('@') ? 1 : 0);
    request.descending = !args.Check("ASC") && args.Check("DESC");
  } else if (args.Check("FILTER")) {
    filters.push_back(ReadRangeFilter(args, 2));
  } else if (args.Check("GEOFILTER")) {
    filters.push_back(ReadRangeFilter(args, 4));
  } else if (args.Check("SUMMARIZE")) {
    ReadSummary(args, request.summary.emplace());
  } else if (args.Check("HIGHLIGHT")) {
    ReadHighlight(args, request.highlight.emplace());
  } else if (args.Check("EXPLAINSCORE")) {
    request.query.options.explains_scores = true;
  } else if (args.Check("WITHCOUNT") || args.Check("WITHOUTCOUNT")) {
    // WITHOUTCOUNT permits an inexact total. It is always exact here.
  } else if (!ReadQueryArgument(args, request)) {
    args.Fail("Unknown argument `" + std::string(args.Peek()) + "` at position " + std::to_string(args.index()) +
              " for <main>");
  }
}

std::string CheckHighlighting(const SearchRequest& request, const Schema& schema) {
  if (!request.highlight && !request.summary) return {};
  if (schema.no_offsets || schema.no_highlight)
    return "Cannot use highlight/summarize because NOOFSETS was specified at index level";
  std::vector<std::string> names = request.highlight ? request.highlight->fields : std::vector<std::string>();
  if (request.summary) names.insert(names.end(), request.summary->fields.begin(), request.summary->fields.end());
  for (const std::string& name : names)
    if (schema.Find(name) == nullptr) return "Property `" + name + "` is not in schema";
  return {};
}

}  // namespace

std::string ParseSearch(Arguments arguments, const Schema& schema, const CommandContext& ctx, SearchRequest& request) {
  static_cast<QueryRequest&>(request) = DefaultQueryRequest(ctx);
  ArgReader args(arguments, 0);
  const std::string_view text = args.Next();
  std::vector<RangeFilter> filters;
  const uint64_t most = SearchResultsMax(ctx.config);
  request.limit = std::min(request.limit, most);
  while (args.HasNext()) ReadSearchArgument(args, request, filters);
  if (request.returned && request.returned->empty()) request.no_content = true;
  if (request.limit > most) args.Fail("LIMIT exceeds maximum of " + std::to_string(most));
  if (request.offset > most) args.Fail("OFFSET exceeds maximum of " + std::to_string(most));
  request.limit = std::min(request.limit, most - request.offset);
  if (request.query.options.explains_scores && !request.with_scores)
    args.Fail("EXPLAINSCORE must be accompanied with WITHSCORES");
  if (args.ok()) args.Fail(ParseQuery(text, schema, request.query));
  for (const RangeFilter& filter : filters)
    if (args.ok()) args.Fail(AddRangeFilter(filter.field, filter.values, schema, request.query));
  if (request.sort_by && schema.Find(*request.sort_by) == nullptr &&
      std::ranges::count(request.query.distance_names, *request.sort_by) == 0)
    args.Fail("Property `" + *request.sort_by + "` not loaded nor in schema");
  args.Fail(CheckHighlighting(request, schema));
  request.scores = request.with_scores || (!request.sort_by && request.limit > 0);
  return args.error();
}

}  // namespace tessera::search
