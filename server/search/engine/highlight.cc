#include "server/search/engine/highlight.h"

#include <algorithm>
#include <deque>

namespace tessera::search {
namespace {

struct WordSpan {
  size_t begin = 0, end = 0;
  bool matches = false;
};

// Words from `first` to `last`, both included.
struct Fragment {
  size_t first = 0, last = 0, matches = 0;
};

using Words = std::deque<WordSpan>;
constexpr size_t kWordsBetweenPauses = 64;

// Appends the text from `begin` to `end`, which holds the words of `fragment`.
Resumable AppendMarked(std::string_view text, const Words& words, Fragment fragment, size_t begin, size_t end,
                       const HighlightOptions* highlight, std::string& out) {
  Every every(kWordsBetweenPauses);
  for (size_t i = fragment.first; i <= fragment.last && i < words.size() && highlight != nullptr; ++i) {
    const WordSpan& word = words[i];
    if (word.end > end) break;
    out.append(text, begin, word.begin - begin);
    if (word.matches) out += highlight->open;
    out.append(text, word.begin, word.end - word.begin);
    if (word.matches) out += highlight->close;
    begin = word.end;
    if (every.IsDue()) co_yield {};
  }
  out.append(text, begin, end - begin);
}

void KeepBestFragments(std::vector<Fragment>& fragments, size_t count) {
  if (fragments.size() <= count) return;
  std::nth_element(fragments.data(), fragments.data() + count, fragments.data() + fragments.size(),
                   [](const Fragment& a, const Fragment& b) {
                     return a.matches != b.matches ? a.matches > b.matches : a.first < b.first;
                   });
  fragments.resize(count);
}

// Groups nearby matches.
void AddMatch(size_t word, const SummaryOptions& options, std::vector<Fragment>& fragments) {
  if (fragments.empty() || word - fragments.back().first >= options.words) {
    if (fragments.size() > 2 * options.fragments) KeepBestFragments(fragments, options.fragments);
    fragments.push_back({.first = word});
  }
  fragments.back().last = word;
  ++fragments.back().matches;
}

// Keeps the best groups, in the order of the text, each with the words around it.
void ChooseFragments(const Words& words, const SummaryOptions& options, std::vector<Fragment>& fragments) {
  KeepBestFragments(fragments, options.fragments);
  std::ranges::sort(fragments, {}, &Fragment::first);
  for (size_t i = 0; i < fragments.size(); ++i) {
    Fragment& fragment = fragments[i];
    const size_t context = (options.words - std::min(options.words, fragment.last - fragment.first + 1)) / 2;
    const size_t lowest = i == 0 ? 0 : fragments[i - 1].last + 1;
    const size_t highest = (i + 1 == fragments.size() ? words.size() : fragments[i + 1].first) - 1;
    fragment.first -= std::min(context, fragment.first - lowest);
    fragment.last += std::min(context, highest - fragment.last);
  }
}

}  // namespace

Highlighter::Highlighter(const Query& query, const Index& index)
    : index_(index),
      budget_(*query.options.budget),
      language_(query.options.language.empty() ? index.schema().language : query.options.language) {
  AddTerms(query.root, query.options);
}

void Highlighter::AddTerms(const QueryNode& node, const QueryOptions& options) {
  using Kind = QueryNode::Kind;
  if (node.kind == Kind::kNot || node.kind == Kind::kTag || node.kind == Kind::kShape) return;
  for (const QueryNode& child : node.children) AddTerms(child, options);
  if (node.kind == Kind::kTerm) {
    for (const Expansion& word : ExpandWord(node, options, index_)) terms_[word.term] |= word.fields;
  } else if (!node.text.empty()) {
    if (budget_.Take(node.text.size(), sizeof(char32_t)))
      patterns_.emplace_back(WordPattern(node, options), node.text_fields);
  }
}

bool Highlighter::Matches(const std::string& word, const Field& field) const {
  if (field.no_index || index_.schema().IsStopWord(word)) return false;
  bool has_term = false;
  const auto look_up = [&](std::string_view term) {
    const auto found = terms_.find(term);
    has_term |= found != terms_.end() && found->second[field.text_ordinal];
  };
  VisitTermsOfWord(word, field, index_.schema(), language_, std::cref(look_up));
  return has_term || std::ranges::any_of(patterns_, [&](const auto& pattern) {
           return pattern.second[field.text_ordinal] && pattern.first.Matches(word);
         });
}

Resumable Highlighter::Apply(std::string_view text, const Field& field, const HighlightOptions* highlight,
                             const SummaryOptions* summary, std::string& out) const {
  Words words;
  std::vector<Fragment> fragments;
  size_t matches = 0;
  const ByteBudget::Scope scope(budget_);
  const size_t mark_bytes = highlight != nullptr ? highlight->open.size() + highlight->close.size() : 0;
  for (Tokenizer tokens(text, language_); tokens.Next();) {
    // Each pattern reads the word.
    if (!budget_.Take(sizeof(WordSpan) + patterns_.size() * tokens.word().size())) co_return;
    words.push_back({tokens.begin(), tokens.end(), Matches(tokens.word(), field)});
    if (words.size() % kWordsBetweenPauses == 0) co_yield {};
    if (!words.back().matches) continue;
    if (!budget_.Take(mark_bytes)) co_return;
    ++matches;
    if (summary != nullptr) AddMatch(words.size() - 1, *summary, fragments);
  }
  if (summary == nullptr) {
    out.reserve(text.size() + matches * mark_bytes);
    for (Resumable all = AppendMarked(text, words, {0, words.size()}, 0, text.size(), highlight, out); all.Next();)
      co_yield {};
    co_return;
  }
  ChooseFragments(words, *summary, fragments);
  if (fragments.empty()) {  // the start of the text then
    const size_t shown = std::max<size_t>(summary->words * summary->fragments, 1);
    out = words.size() <= shown ? text : text.substr(0, words[shown - 1].end);
  }
  if (!budget_.Take(fragments.size(), summary->separator.size())) co_return;
  for (const Fragment& fragment : fragments) {
    // As in Redis, the text after the matches ends at a separator, and the end of the whole text is not one.
    const WordSpan& last = words[fragment.last];
    const size_t end = last.end == text.size() && !last.matches ? last.begin : last.end;
    for (Resumable part = AppendMarked(text, words, fragment, words[fragment.first].begin, end, highlight, out);
         part.Next();)
      co_yield {};
    out += summary->separator;
  }
}

}  // namespace tessera::search
