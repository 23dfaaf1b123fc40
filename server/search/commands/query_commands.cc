// FT.SEARCH, and the commands that examine a query.
#include <algorithm>

#include "server/search/cluster/fan_out.h"
#include "server/search/commands/commands.h"
#include "server/search/engine/explain.h"
#include "server/search/error_codes.h"
#include "server/search/queries/reply_parts.h"
#include "server/search/queries/search_request.h"

namespace tessera::search {
namespace {

void Search(CommandContext& ctx, Arguments from_query_on, Profiling profiling) {
  const auto live = IndexOrError(ctx, ctx.argv[1]);
  if (live == nullptr) return;
  const int64_t start_us = profiling != Profiling::kNone ? MonotonicUs() : 0;
  SearchRequest request;
  if (const std::string error = ParseSearch(from_query_on, live->schema(), ctx, request); !error.empty())
    return ReplyError(ctx, error);
  if (!CheckFormat(ctx.reply, request, live->schema())) return;
  StartProfile(ctx.config, profiling, start_us, live->index, request);
  if (!FanOutSearch(ctx, live, from_query_on, request))
    RunSearch(ctx, live, std::move(request), SearchScope::kWhole, ReplySearch);
}

void FtSearch(CommandContext& ctx) { Search(ctx, ctx.argv.subspan(2), Profiling::kNone); }

void FtProfile(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv, 2);
  const bool aggregates = args.Check("AGGREGATE"), hybrid = !aggregates && args.Check("HYBRID");
  if (!aggregates && !hybrid && !args.Check("SEARCH"))
    return ctx.reply.Error("No `SEARCH`, `AGGREGATE`, or `HYBRID` provided");
  const Profiling profiling = args.Check("LIMITED") ? Profiling::kLimited : Profiling::kFull;
  if (!args.Check("QUERY", 1)) return ctx.reply.Error("The QUERY keyword is expected");
  // A profile has the words and the counts of all documents.
  const auto live = IndexOrError(ctx, ctx.argv[1]);
  if (live == nullptr || !CheckWholeIndex(ctx, live->schema(), KeyUse::kRead)) return;
  if (hybrid) return ProfileHybrid(ctx, ctx.argv.subspan(args.index()), profiling);
  if (aggregates) return ProfileAggregate(ctx, ctx.argv.subspan(args.index()), profiling);
  Search(ctx, ctx.argv.subspan(args.index()), profiling);
}

std::optional<std::string> Explanation(CommandContext& ctx) {
  const auto live = IndexOrError(ctx, ctx.argv[1]);
  if (live == nullptr) return std::nullopt;
  SearchRequest request;
  const std::string error = ParseSearch(ctx.argv.subspan(2), live->schema(), ctx, request);
  const ByteBudget& budget = *request.query.options.budget;
  std::string text = error.empty() ? ExplainQuery(request.query, live->index) : "";
  if (error.empty() && !budget.exceeded()) return text;
  ReplyError(ctx, error.empty() ? budget.error() : error);
  return std::nullopt;
}

void FtExplain(CommandContext& ctx) {
  if (const auto text = Explanation(ctx)) ctx.reply.Bulk(*text);
}

void FtExplainCli(CommandContext& ctx) {
  const auto text = Explanation(ctx);
  if (!text) return;
  ctx.reply.Array(std::ranges::count(*text, '\n') + 1);
  for (size_t begin = 0; begin <= text->size();) {
    const size_t end = std::min(text->find('\n', begin), text->size());
    ctx.reply.SimpleString(std::string_view(*text).substr(begin, end - begin));
    begin = end + 1;
  }
}

constexpr std::string_view kByCandidates = "O(N), where N is the number of documents that the rarest condition matches";

constexpr CommandRow kQueryCommands[] = {
    With({.forwarding = Forwarding::kAnyShard},
         SearchCommand("ft.search", -3, kReadOnly, FtSearch, syntax::kSearch,
                       "Returns the documents that match a query.", kByCandidates)),
    With({.forwarding = Forwarding::kFirstShard},
         SearchCommand("ft.profile", -5, kReadOnly, FtProfile, syntax::kProfile,
                       "Runs a query and reports the work and time of its parts.", kByCandidates)),
    SearchCommand("ft.explain", -3, kReadOnly, FtExplain, syntax::kExplain, "Returns the parsed form of a query."),
    SearchCommand("ft.explaincli", -3, kReadOnly, FtExplainCli, syntax::kExplain,
                  "Returns the parsed form of a query as lines."),
};

}  // namespace

std::span<const CommandRow> QueryCommands() { return kQueryCommands; }

}  // namespace tessera::search
