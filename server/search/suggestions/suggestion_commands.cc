// FT.SUGADD, FT.SUGGET, FT.SUGDEL and FT.SUGLEN, and the description of their key type.
#include <cmath>
#include <utility>

#include "server/execution/offload/slice_scheduler.h"
#include "server/search/suggestions/suggestion_set.h"
#include "server/search/type.h"
#include "server/types/handlers.h"

namespace tessera::search {
namespace {

constexpr size_t kSuggestionPrefixBytesMax = 1024;

void AddSuggestion(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv, 2);
  Suggestion suggestion;
  suggestion.text = args.Next();
  suggestion.score = static_cast<float>(args.NextDouble("ERR invalid score"));
  bool increment = false;
  while (args.HasNext()) {
    if (args.Check("INCR"))
      increment = true;
    else if (args.Check("PAYLOAD", 1))
      suggestion.payload = args.Next();
    else if (args.Check("PAYLOAD"))
      args.Fail("Invalid payload: Expected an argument, but none provided");
    else
      args.Fail("Unknown argument `" + std::string(args.Peek()) + "`");
  }
  if (suggestion.text.find('\0') != std::string::npos) args.Fail("ERR a suggestion cannot contain a NUL byte");
  if (!args.ok()) return ctx.reply.Error(args.error());

  const store::EntryRef entry = ctx.FindForWrite(ctx.argv[1]);
  if (!CheckType<SuggestionSet>(ctx, entry)) return;
  const auto* existing = ValueIf<SuggestionSet>(entry);
  if (suggestion.text.empty())
    return ctx.reply.Integer(existing == nullptr ? 0 : static_cast<int64_t>(existing->size()));
  if (std::optional<Suggestion> old = existing == nullptr ? std::nullopt : existing->Find(suggestion.text)) {
    if (increment) suggestion.score += old->score;
    if (suggestion.payload.empty()) suggestion.payload = std::move(old->payload);
  }
  if (std::isnan(suggestion.score)) return ctx.reply.Error("ERR invalid score");
  Edit<SuggestionSet> set(ctx, ctx.argv[1], entry);
  set->Put(suggestion);
  const auto size = static_cast<int64_t>(set->size());
  if (set.Commit()) ctx.reply.Integer(size);
}

// Works on a copy of the set.
struct Completion final : SlicedTask {
  bool Step(const Pause& pause) override { return search.Run(pause); }
  void Reply(protocol::ReplyWriter& reply, bool /*timed_out*/) override {
    constexpr int kTrimFactor = 10;
    while (trims && found.size() > 1 && found.back().score < found.front().score / kTrimFactor) found.pop_back();
    reply.Array(std::ssize(found) * (1 + (scores ? 1 : 0) + (payloads ? 1 : 0)));
    for (const Suggestion& suggestion : found) {
      reply.Bulk(suggestion.text);
      if (scores) reply.Double(suggestion.score);
      if (payloads) suggestion.payload.empty() ? reply.Null() : reply.Bulk(suggestion.payload);
    }
  }

  std::unique_ptr<store::Object> set;
  std::string prefix;
  bool scores = false, payloads = false, trims = false;
  std::vector<Suggestion> found;
  Resumable search;
};

void GetSuggestions(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv, 3);
  const auto task = std::make_shared<Completion>();
  bool fuzzy = false;
  int64_t count = 5;
  while (args.HasNext()) {
    if (args.Check("FUZZY"))
      fuzzy = true;
    else if (args.Check("WITHSCORES"))
      task->scores = true;
    else if (args.Check("WITHPAYLOADS"))
      task->payloads = true;
    else if (args.Check("MAX"))
      count = args.NextIntBetween(1, INT32_MAX, "MAX: Invalid value");
    else if (args.Check("TRIM"))
      task->trims = true;
    else if (!args.Check("OPTIMIZE"))  // has no effect on the reply
      args.Fail("Unrecognized argument: " + std::string(args.Peek()));
  }
  if (ctx.argv[2].size() > kSuggestionPrefixBytesMax) args.Fail("Invalid query length");
  if (!args.ok()) return ctx.reply.Error(args.error());

  const store::EntryRef entry = ctx.Find(ctx.argv[1]);
  if (!CheckType<SuggestionSet>(ctx, entry)) return;
  if (!entry) return ctx.reply.Array(0);
  task->set = entry.object()->Clone();
  task->prefix = ctx.argv[2];
  task->search = static_cast<const SuggestionSet&>(*task->set)
                     .Complete(task->prefix, fuzzy, static_cast<size_t>(count), task->found);
  // A client that caches the reply must not get it after its invalidation.
  if (ctx.session.tracking != nullptr) task->search.RunToEnd();
  ctx.services.scheduler.Run(ctx, LongCommand(task, {}, std::make_shared<ByteBudget>()));
}

void DeleteSuggestion(CommandContext& ctx) {
  const store::EntryRef entry = ctx.FindForWrite(ctx.argv[1]);
  if (!CheckType<SuggestionSet>(ctx, entry)) return;
  if (!entry || !ValueIf<SuggestionSet>(entry)->Find(ctx.argv[2])) return ctx.reply.Integer(0);
  Edit<SuggestionSet> set(ctx, ctx.argv[1]);
  set->Erase(ctx.argv[2]);
  if (!set.Commit()) return;
  if (set.removed()) ctx.Notify('g', "del", ctx.argv[1]);
  ctx.reply.Integer(1);
}

void CountSuggestions(CommandContext& ctx) {
  const store::EntryRef entry = ctx.Find(ctx.argv[1]);
  if (CheckType<SuggestionSet>(ctx, entry)) ctx.reply.Integer(entry ? static_cast<int64_t>(entry.object()->size()) : 0);
}

constexpr ArgSpec kSugAddArgs[] = {kOneKey[0],
                                   {.name = "string"},
                                   {.name = "score", .type = ArgType::kDouble},
                                   Token("incr", "INCR", kOptional),
                                   {.name = "payload", .flags = kOptional, .token = "PAYLOAD"}};
constexpr ArgSpec kSugGetArgs[] = {kOneKey[0],
                                   {.name = "prefix"},
                                   Token("fuzzy", "FUZZY", kOptional),
                                   Token("withscores", "WITHSCORES", kOptional),
                                   Token("withpayloads", "WITHPAYLOADS", kOptional),
                                   Token("trim", "TRIM", kOptional),
                                   {.name = "max", .type = ArgType::kInteger, .flags = kOptional, .token = "MAX"}};
constexpr ArgSpec kSugDelArgs[] = {kOneKey[0], {.name = "string"}};

constexpr CommandRow kSuggestionCommands[] = {
    KeyCommand("ft.sugadd", -4, kWrite | kDenyOom, AddSuggestion, kSugAddArgs, "1.0.0", "O(log N)",
               "Adds a string to a set of suggestions."),
    KeyCommand("ft.sugdel", 3, kWrite, DeleteSuggestion, kSugDelArgs, "1.0.0", "O(log N)",
               "Removes a string from a set of suggestions."),
    KeyCommand("ft.sugget", -3, kReadOnly, GetSuggestions, kSugGetArgs, "1.0.0", "O(log N + M) for M matches.",
               "Returns the best suggestions for a prefix."),
    KeyCommand("ft.suglen", 2, kReadOnly, CountSuggestions, kOneKey, "1.0.0", "O(1)",
               "Returns the size of a set of suggestions."),
};

}  // namespace

const TypeDescriptor kSuggestionsType = {
    .name = "trietype0",
    .module = kModule,
    .version = 1,
    .oldest_version = 0,
    .newest_version = 2,
    .load = SuggestionSet::Load,
    .stays_when_empty = false,
    .feature = {.capability = "tessera-suggestions",
                .name = "search suggestions",
                .servers = "Redis 8 or Tessera",
                .needs_redis_module = true},
    .acl_category = "search",
    .commands = kSuggestionCommands,
};

}  // namespace tessera::search
