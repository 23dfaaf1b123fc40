// FT.SPELLCHECK and its dictionaries.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "server/search/cluster/shards.h"
#include "server/search/commands/commands.h"
#include "server/search/engine/plan.h"
#include "server/search/engine/text.h"
#include "server/search/error_codes.h"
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
  bool full_scores = false;                  // FULLSCOREINFO
  std::set<std::string> included, excluded;  // dictionaries
  std::vector<std::string> terms;
  std::vector<std::u32string> letters;  // of each term
  std::vector<TextFields> fields;       // of each term

  const std::shared_ptr<ByteBudget>& budget() const { return query.query.options.budget; }
};

void CollectSpelledTerms(const QueryNode& node, SpellingRequest& request) {
  std::vector<std::string>& terms = request.terms;
  if (node.kind == QueryNode::Kind::kTag || terms.size() > kTermsMax) return;
  if (node.kind == QueryNode::Kind::kTerm) {
    const auto position = static_cast<size_t>(std::ranges::find(terms, node.text) - terms.begin());
    if (position == terms.size()) terms.push_back(node.text);
    request.fields.resize(terms.size());
    request.fields[position] |= node.text_fields;
  }
  for (const QueryNode& child : node.children) CollectSpelledTerms(child, request);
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
    } else if (args.Check("FULLSCOREINFO")) {
      request.full_scores = true;
    } else if (!ReadQueryArgument(args, request.query)) {
      args.Fail("Unknown argument `" + std::string(args.Peek()) + "`");
    }
  }
  if (!args.ok()) return args.error();
  if (std::string error = ParseQuery(arguments[0], schema, request.query.query); !error.empty()) return error;
  CollectSpelledTerms(request.query.query.root, request);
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

bool IsNearAnyTerm(const SpellingRequest& request, std::string_view word) {
  const std::u32string letters = DecodeUtf8(word);
  return std::ranges::any_of(request.letters,
                             [&](const std::u32string& term) { return IsNear(term, letters, request.distance); });
}

// Finds the words of the index that are near any of the terms, each with the number of its documents.
// A row's second value has a byte for each term: kOutside if the word is not in that term's fields.
constexpr char kOutside = 'x';
class NearWords final : public TaskWithLongReply {
 public:
  using Done = std::function<Resumable(protocol::ReplyWriter&, ShardResult&)>;

  NearWords(const Index& index, std::shared_ptr<const SpellingRequest> request, Done done)
      : index_(index), request_(std::move(request)), done_(std::move(done)) {}

  bool Step(const Pause& pause) override {
    result_.total = index_.size();
    return words_.Step(index_.dictionary(), Pacer(pause, 16), [this](std::string_view word, TermId id) {
      if (word.empty() || !IsNearAnyTerm(*request_, word)) return true;
      const auto documents = static_cast<double>(index_.CountCurrent(id));
      if (documents > 0 && request_->budget()->Take(kWordBytes + word.size() + request_->terms.size()))
        result_.rows.push_back({std::string(word), {aggregate::Value::Number(documents), ScopesOf(id, word)}});
      return true;
    });
  }
  Resumable ReplyInSteps(protocol::ReplyWriter& reply, bool /*timed_out*/) override { return done_(reply, result_); }

 private:
  aggregate::Value ScopesOf(TermId id, std::string_view word) const {
    const std::u32string letters = DecodeUtf8(word);
    std::string scopes(request_->terms.size(), '-');
    for (size_t i = 0; i < scopes.size(); ++i)
      if (IsNear(request_->letters[i], letters, request_->distance) &&
          OccursIn(index_, id, request_->fields[i], kDocumentsReadMax) == false)
        scopes[i] = kOutside;
    return aggregate::Value::String(std::move(scopes));
  }

  // A word whose first documents all have it in other fields counts as one of the term's fields.
  static constexpr size_t kDocumentsReadMax = 1024;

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

struct NearCount {
  double documents = 0;          // 0 for a word that is only in a dictionary
  std::bitset<kTermsMax> terms;  // that it may correct
};
using NearCounts = std::map<std::string, NearCount>;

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

Resumable AddNearWordsOf(const std::string& dictionary, Dictionaries& dictionaries, const SpellingRequest& request,
                         NearCounts& counts) {
  constexpr size_t kWordsAtOnce = 64;
  for (std::string from;;) {
    const std::vector<std::string_view> words = dictionaries.Words(dictionary, from, kWordsAtOnce);
    if (words.empty()) co_return;
    for (const std::string_view word : words)
      if (IsNearAnyTerm(request, word)) counts[std::string(word)].terms.set();
    from.assign(words.back()).push_back('\0');
    co_yield {};
  }
}

Resumable ReplySpelling(protocol::ReplyWriter& reply, const SpellingRequest& request, Dictionaries& dictionaries,
                        std::span<const ShardResult> results) {
  Every every(256);
  double documents = 0;
  NearCounts counts;
  for (const ShardResult& result : results) {
    documents += static_cast<double>(result.total);
    for (const ShardRow& row : result.rows) {
      if (row.values.size() < 2) continue;  // malformed
      NearCount& count = counts[row.key];
      count.documents += row.values[0].number;
      const std::string_view scopes = row.values[1].text;
      for (size_t i = 0; i < request.terms.size(); ++i)
        if (i >= scopes.size() || scopes[i] != kOutside) count.terms.set(i);
      if (every.IsDue()) co_yield {};
    }
  }
  for (const std::string& dictionary : request.included)
    for (Resumable words = AddNearWordsOf(dictionary, dictionaries, request, counts); words.Next();) co_yield {};

  const protocol::ReplyWriter::Deferred whole = reply.Here();
  if (reply.version() == 3) {
    reply.Map(request.full_scores ? 2 : 1);
    if (request.full_scores) {
      reply.SimpleString("total_docs");
      reply.Integer(static_cast<int64_t>(documents));
    }
    reply.SimpleString("results");
  }
  const protocol::ReplyWriter::Deferred start = reply.Defer();
  int64_t elements = 0;
  if (request.full_scores && reply.version() == 2) {
    reply.Integer(static_cast<int64_t>(documents));
    ++elements;
  }
  for (size_t i = 0; i < request.terms.size(); ++i) {
    const std::string& term = request.terms[i];
    const auto has_term = [&](const std::string& dictionary) {
      return dictionaries.entries().contains(Dictionaries::EntryFor(dictionary, term));
    };
    const auto known = counts.find(term);
    if ((known != counts.end() && known->second.documents > 0) || std::ranges::any_of(request.excluded, has_term))
      continue;
    Corrections corrections;
    for (const auto& [word, count] : counts) {
      if (count.terms[i] && IsNear(request.letters[i], DecodeUtf8(word), request.distance))
        corrections.emplace_back(word, count.documents / (request.full_scores ? 1 : std::max(1.0, documents)));
      if (every.IsDue()) co_yield {};
    }
    if (!request.budget()->Take(corrections.size(), sizeof(Corrections::value_type) + term.size())) {
      reply.Discard(whole);
      reply.Error(request.budget()->error());
      co_return;
    }
    std::ranges::stable_sort(corrections, [](const auto& a, const auto& b) { return a.second > b.second; });
    ReplyCorrections(reply, term, corrections);
    ++elements;
  }
  reply.version() == 3 ? reply.EndMap(start, elements) : reply.EndArray(start, elements);
}

void CheckSpelling(CommandContext& ctx) {
  const std::shared_ptr<LiveIndex> index = IndexOrError(ctx, ctx.argv[1]);
  if (index == nullptr) return;
  if (!CheckWholeIndex(ctx, index->schema(), KeyUse::kRead)) return;
  const auto request = std::make_shared<SpellingRequest>();
  if (const std::string error = ParseSpelling(ctx, ctx.argv.subspan(2), index->schema(), *request); !error.empty())
    return ReplyError(ctx, error);
  Dictionaries& dictionaries = StateOf(ctx.services).dictionaries;
  for (const std::set<std::string>* names : {&request->included, &request->excluded})
    for (const std::string& name : *names)
      if (dictionaries.Words(name, {}, 1).empty()) return ctx.reply.Error("Dict does not exist: " + name);
  if (!SpansShards(ctx.services))
    return FindNearWords(ctx, index, request,
                         [request, &dictionaries](protocol::ReplyWriter& reply, const ShardResult& result) {
                           return ReplySpelling(reply, *request, dictionaries, std::span(&result, 1));
                         });
  ShardQuery query = ShardQueryFor("SPELLCHECK", ctx.argv.subspan(2), request->query);
  query.reply_in_steps = [request, &dictionaries](protocol::ReplyWriter& reply, std::vector<ShardResult>& results,
                                                  std::string_view) {
    return ReplySpelling(reply, *request, dictionaries, results);
  };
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

// A word that is added or deleted meanwhile may or may not appear.
class DictionaryDump final : public TaskWithLongReply {
 public:
  DictionaryDump(Dictionaries& dictionaries, std::string_view name) : dictionaries_(dictionaries), name_(name) {}

  bool Step(const Pause& /*pause*/) override { return true; }
  Resumable ReplyInSteps(protocol::ReplyWriter& reply, bool /*timed_out*/) override {
    constexpr size_t kWordsAtOnce = 4096;
    const protocol::ReplyWriter::Deferred start = reply.Defer();
    int64_t count = 0;
    for (std::string from;;) {
      const std::vector<std::string_view> words = dictionaries_.Words(name_, from, kWordsAtOnce);
      for (const std::string_view word : words) reply.Bulk(word);
      count += std::ssize(words);
      if (words.size() < kWordsAtOnce) break;
      from.assign(words.back()).push_back('\0');
      co_yield {};
    }
    reply.EndSet(start, count);
  }

 private:
  Dictionaries& dictionaries_;
  const std::string name_;
};

void DumpDictionary(CommandContext& ctx) {
  const auto dump = std::make_shared<DictionaryDump>(StateOf(ctx.services).dictionaries, ctx.argv[1]);
  ctx.services.scheduler.Run(ctx, LongCommand(dump, {}, std::make_shared<ByteBudget>()));
}

}  // namespace

void SpellingShard(CommandContext& ctx, const ShardCall& call) {
  if (!CheckWholeIndex(ctx, call.index->schema(), KeyUse::kRead)) return;
  const auto request = std::make_shared<SpellingRequest>();
  if (const std::string error = ParseSpelling(ctx, call.arguments, call.index->schema(), *request); !error.empty())
    return ReplyError(ctx, error);
  // The counts are those of the whole node, so only one of its replies has them.
  call.moving ? call.done(ctx.reply, {}) : FindNearWords(ctx, call.index, request, call.done_in_steps);
}

std::span<const CommandRow> SpellingCommands() {
  static constexpr CommandRow kCommands[] = {
      SearchCommand("ft.dictadd", -3, kWrite | kDenyOom, AddWords, syntax::kDictionaryWords,
                    "Adds words to a dictionary."),
      SearchCommand("ft.dictdel", -3, kWrite, DeleteWords, syntax::kDictionaryWords,
                    "Removes words from a dictionary."),
      SearchCommand("ft.dictdump", 2, kReadOnly, DumpDictionary, syntax::kDictionary,
                    "Returns the words of a dictionary."),
      SearchCommand("ft.spellcheck", -3, kReadOnly, CheckSpelling, syntax::kSpellCheck,
                    "Suggests corrections for the terms of a query."),
  };
  return kCommands;
}

}  // namespace tessera::search
