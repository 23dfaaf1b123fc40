// FT.SPELLCHECK and its dictionaries.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "server/search/cluster/shards.h"
#include "server/search/commands/commands.h"
#include "server/search/engine/text.h"
#include "server/search/state.h"
#include "server/types/handlers.h"

namespace tessera::search {
namespace {

// Each term is compared with every word of the index.
constexpr size_t kTermsMax = 64, kTermBytesMax = 256;
// Of a near word among the results, without its text.
constexpr size_t kWordBytes = 192;

struct SpellingRequest {
  QueryRequest query;
  int distance = 1;
  std::set<std::string> included, excluded;  // dictionaries
  std::vector<std::string> terms;
  std::vector<std::u32string> letters;  // of each term

  const std::shared_ptr<ByteBudget>& budget() const { return query.query.options.budget; }
};

void CollectSpelledTerms(const QueryNode& node, std::vector<std::string>& terms) {
  if (node.kind == QueryNode::Kind::kTag || terms.size() > kTermsMax) return;
  if (node.kind == QueryNode::Kind::kTerm && std::ranges::count(terms, node.text) == 0) terms.push_back(node.text);
  for (const QueryNode& child : node.children) CollectSpelledTerms(child, terms);
}

// `arguments` start with the query string.
std::string ParseSpelling(CommandContext& ctx, Arguments arguments, const Schema& schema, SpellingRequest& request) {
  request.query = DefaultQueryRequest(ctx);
  protocol::ArgReader args(arguments, 1);
  while (args.HasNext()) {
    if (args.Check("DISTANCE")) {
      request.distance = static_cast<int>(
          args.NextIntBetween(1, 4, "bad distance given, distance must be a natural number between 1 to 4"));
    } else if (args.Check("TERMS")) {
      const bool included = args.Check("INCLUDE");
      if (!included && !args.Check("EXCLUDE")) args.Fail("bad format, exclude/include operation was not given");
      (included ? request.included : request.excluded).emplace(args.Next());
    } else if (!ReadQueryArgument(args, request.query)) {
      args.Fail("Unknown argument `" + std::string(args.Peek()) + "`");
    }
  }
  if (!args.ok()) return args.error();
  if (std::string error = ParseQuery(arguments[0], schema, request.query.query); !error.empty()) return error;
  CollectSpelledTerms(request.query.query.root, request.terms);
  for (const std::string& term : request.terms) {
    if (term.size() > kTermBytesMax || request.letters.size() == kTermsMax)
      return "FT.SPELLCHECK takes at most 64 terms of 256 bytes";
    request.letters.push_back(DecodeUtf8(term));
  }
  return {};
}

bool IsNear(const std::u32string& term, const std::u32string& word, int distance) {
  const size_t difference = std::max(term.size(), word.size()) - std::min(term.size(), word.size());
  return difference <= static_cast<size_t>(distance) && EditDistance(term, word, distance) <= distance;
}

// Finds the words of the index that are near any of the terms, each with the number of its documents.
class NearWords final : public SlicedTask {
 public:
  using Done = std::function<void(protocol::ReplyWriter&, const ShardResult&)>;

  NearWords(const Index& index, std::shared_ptr<const SpellingRequest> request, Done done)
      : index_(index), request_(std::move(request)), done_(std::move(done)) {}

  bool Step(const Pause& pause) override {
    result_.total = index_.size();
    return words_.Step(index_.dictionary(), Pacer(pause, 16), [this](std::string_view word, TermId id) {
      const std::u32string letters = DecodeUtf8(word);
      const auto near = [&](const std::u32string& term) { return IsNear(term, letters, request_->distance); };
      if (word.empty() || std::ranges::none_of(request_->letters, near)) return true;
      const auto documents = static_cast<double>(index_.CountCurrent(id));
      if (documents > 0 && request_->budget()->Take(kWordBytes + word.size()))
        result_.rows.push_back({std::string(word), {aggregate::Value::Number(documents)}});
      return true;
    });
  }
  void Reply(protocol::ReplyWriter& reply, bool /*timed_out*/) override { done_(reply, result_); }

 private:
  const Index& index_;
  const std::shared_ptr<const SpellingRequest> request_;
  const Done done_;
  TermScan words_{WordTerm("")};
  ShardResult result_;
};

// A timeout always fails: a part of the words would make correct terms look misspelled.
void FindNearWords(CommandContext& ctx, const std::shared_ptr<LiveIndex>& live,
                   const std::shared_ptr<const SpellingRequest>& request, NearWords::Done done) {
  RunOnIndex(ctx, live, {.timeout_ms = request->query.timeout_ms}, request->budget(),
             std::make_shared<NearWords>(live->index, request, std::move(done)));
}

using Corrections = std::vector<std::pair<std::string, double>>;

void ReplyCorrections(protocol::ReplyWriter& reply, std::string_view term, const Corrections& corrections) {
  const bool resp3 = reply.version() == 3;
  if (!resp3) {
    reply.Array(3);
    reply.Bulk("TERM");
  }
  reply.Bulk(term);
  reply.Array(static_cast<int64_t>(corrections.size()));
  for (const auto& [word, score] : corrections) {
    reply.Map(1);
    if (resp3) reply.Bulk(word);
    reply.Double(score);
    if (!resp3) reply.Bulk(word);
  }
}

void ReplySpelling(protocol::ReplyWriter& reply, const SpellingRequest& request, Dictionaries& dictionaries,
                   const std::vector<ShardResult>& results) {
  double documents = 0;
  std::map<std::string, double> counts;  // 0 for a word that is only in a dictionary
  for (const ShardResult& result : results) {
    documents += static_cast<double>(result.total);
    for (const ShardRow& row : result.rows) counts[row.key] += row.values.empty() ? 0 : row.values[0].number;
  }
  for (const std::string& dictionary : request.included)
    for (const std::string_view word : dictionaries.Words(dictionary)) counts.emplace(word, 0);

  const protocol::ReplyWriter::Deferred whole = reply.Here();
  if (reply.version() == 3) {
    reply.Map(1);
    reply.SimpleString("results");
  }
  const protocol::ReplyWriter::Deferred start = reply.Defer();
  int64_t misspelled = 0;
  for (size_t i = 0; i < request.terms.size(); ++i) {
    const std::string& term = request.terms[i];
    const auto has_term = [&](const std::string& dictionary) {
      return dictionaries.entries().contains(Dictionaries::EntryFor(dictionary, term));
    };
    const auto known = counts.find(term);
    if ((known != counts.end() && known->second > 0) || std::ranges::any_of(request.excluded, has_term)) continue;
    Corrections corrections;
    for (const auto& [word, count] : counts)
      if (IsNear(request.letters[i], DecodeUtf8(word), request.distance))
        corrections.emplace_back(word, count / std::max(1.0, documents));
    if (!request.budget()->Take(corrections.size(), sizeof(Corrections::value_type) + term.size())) {
      reply.Discard(whole);
      return reply.Error(request.budget()->error());
    }
    std::ranges::stable_sort(corrections, [](const auto& a, const auto& b) { return a.second > b.second; });
    ReplyCorrections(reply, term, corrections);
    ++misspelled;
  }
  reply.version() == 3 ? reply.EndMap(start, misspelled) : reply.EndArray(start, misspelled);
}

void CheckSpelling(CommandContext& ctx) {
  const std::shared_ptr<LiveIndex> index = IndexOrError(ctx, ctx.argv[1]);
  if (index == nullptr) return;
  if (!CheckWholeIndex(ctx, index->schema(), KeyUse::kRead)) return;
  const auto request = std::make_shared<SpellingRequest>();
  if (const std::string error = ParseSpelling(ctx, ctx.argv.subspan(2), index->schema(), *request); !error.empty())
    return ctx.reply.Error(error);
  Dictionaries& dictionaries = StateOf(ctx.services).dictionaries;
  for (const std::set<std::string>* names : {&request->included, &request->excluded})
    for (const std::string& name : *names)
      if (dictionaries.Words(name).empty()) return ctx.reply.Error("Dict does not exist: " + name);
  if (!SpansShards(ctx.services))
    return FindNearWords(ctx, index, request,
                         [request, &dictionaries](protocol::ReplyWriter& reply, const ShardResult& result) {
                           ReplySpelling(reply, *request, dictionaries, {result});
                         });
  ShardQuery query = ShardQueryFor("SPELLCHECK", ctx.argv.subspan(2), request->query);
  query.reply = [request, &dictionaries](protocol::ReplyWriter& reply, std::vector<ShardResult>& results,
                                         std::string_view) { ReplySpelling(reply, *request, dictionaries, results); };
  AskShards(ctx, *index, std::move(query));
}

void ChangeDictionary(CommandContext& ctx, bool present) {
  // Each entry has the name of the dictionary.
  RequestBudget budget(ctx);
  budget.Take(ctx.argv.size(), kRequestCopies * ctx.argv[1].size());
  if (!budget.Check(ctx.reply)) return;
  std::vector<std::string> changed;
  for (const std::string_view word : ctx.argv.subspan(2)) {
    const std::string entry = Dictionaries::EntryFor(ctx.argv[1], word);
    if (StateOf(ctx.services).dictionaries.Set(entry, present)) changed.push_back(entry);
  }
  if (changed.empty()) return ctx.reply.Integer(0);
  ctx.services.stats.dirty += changed.size();
  ctx.PropagateAlways();
  ShareWords(ctx, std::move(changed));
}

void AddWords(CommandContext& ctx) { ChangeDictionary(ctx, true); }

void DeleteWords(CommandContext& ctx) { ChangeDictionary(ctx, false); }

void DumpDictionary(CommandContext& ctx) {
  const std::vector<std::string_view> words = StateOf(ctx.services).dictionaries.Words(ctx.argv[1]);
  ctx.reply.Set(static_cast<int64_t>(words.size()));
  for (const std::string_view word : words) ctx.reply.Bulk(word);
}

}  // namespace

void SpellingShard(CommandContext& ctx, const ShardCall& call) {
  if (!CheckWholeIndex(ctx, call.index->schema(), KeyUse::kRead)) return;
  const auto request = std::make_shared<SpellingRequest>();
  if (const std::string error = ParseSpelling(ctx, call.arguments, call.index->schema(), *request); !error.empty())
    return ctx.reply.Error(error);
  // The counts are those of the whole node, so only one of its replies has them.
  call.moving ? call.done(ctx.reply, {}) : FindNearWords(ctx, call.index, request, call.done);
}

std::span<const CommandRow> SpellingCommands() {
  static constexpr CommandRow kCommands[] = {
      SearchCommand("ft.dictadd", -3, kWrite | kDenyOom, AddWords, "Adds words to a dictionary."),
      SearchCommand("ft.dictdel", -3, kWrite, DeleteWords, "Removes words from a dictionary."),
      SearchCommand("ft.dictdump", 2, kReadOnly, DumpDictionary, "Returns the words of a dictionary."),
      SearchCommand("ft.spellcheck", -3, kReadOnly, CheckSpelling, "Suggests corrections for the terms of a query."),
  };
  return kCommands;
}

}  // namespace tessera::search
