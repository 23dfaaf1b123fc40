#include "server/search/engine/highlight.h"

#include <algorithm>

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

void AppendMarked(std::string_view text, std::span<const WordSpan> words, size_t begin, size_t end,
                  const HighlightOptions* highlight, std::string& out) {
  for (const WordSpan& word : words) {
    if (!word.matches || highlight == nullptr) continue;
    out.append(text, begin, word.begin - begin).append(highlight->open);
    out.append(text, word.begin, word.end - word.begin).append(highlight->close);
    begin = word.end;
  }
  out.append(text, begin, end - begin);
}

// The best groups of nearby matches, in the order of the text, each with the words around it.
std::vector<Fragment> ChooseFragments(const std::vector<WordSpan>& words, const SummaryOptions& options) {
  std::vector<Fragment> fragments;
  for (size_t i = 0; i < words.size(); ++i) {
    if (!words[i].matches) continue;
    if (fragments.empty() || i - fragments.back().first >= options.words) fragments.push_back({.first = i});
    fragments.back().last = i;
    ++fragments.back().matches;
  }
  std::stable_sort(fragments.begin(), fragments.end(),
                   [](const Fragment& a, const Fragment& b) { return a.matches > b.matches; });
  fragments.resize(std::min(fragments.size(), options.fragments));
  std::sort(fragments.begin(), fragments.end(), [](const Fragment& a, const Fragment& b) { return a.first < b.first; });
  for (size_t i = 0; i < fragments.size(); ++i) {
    Fragment& fragment = fragments[i];
    const size_t context = (options.words - std::min(options.words, fragment.last - fragment.first + 1)) / 2;
    const size_t lowest = i == 0 ? 0 : fragments[i - 1].last + 1;
    const size_t highest = (i + 1 == fragments.size() ? words.size() : fragments[i + 1].first) - 1;
    fragment.first -= std::min(context, fragment.first - lowest);
    fragment.last += std::min(context, highest - fragment.last);
  }
  return fragments;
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
  if (node.kind == Kind::kNot || node.kind == Kind::kTag) return;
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
  for (const std::string& term : TermsOfWord(word, field, index_.schema(), index_.stemmers(), language_))
    if (const auto found = terms_.find(term); found != terms_.end() && found->second[field.text_ordinal]) return true;
  return std::ranges::any_of(patterns_, [&](const auto& pattern) {
    return pattern.second[field.text_ordinal] && pattern.first.Matches(word);
  });
}

std::string Highlighter::Apply(std::string_view text, const Field& field, const HighlightOptions* highlight,
                               const SummaryOptions* summary) const {
  std::vector<WordSpan> words;
  const ByteBudget::Scope scope(budget_);
  const size_t mark_bytes = highlight != nullptr ? highlight->open.size() + highlight->close.size() : 0;
  for (Tokenizer tokens(text, language_); tokens.Next();) {
    // Each pattern reads the word.
    if (!budget_.Take(sizeof(WordSpan) + patterns_.size() * tokens.word().size())) return {};
    words.push_back({tokens.begin(), tokens.end(), Matches(tokens.word(), field)});
    if (words.back().matches && !budget_.Take(mark_bytes)) return {};
  }
  std::string out;
  if (summary == nullptr) {
    AppendMarked(text, words, 0, text.size(), highlight, out);
    return out;
  }
  const std::vector<Fragment> fragments = ChooseFragments(words, *summary);
  if (fragments.empty()) {  // the start of the text then
    const size_t shown = std::max<size_t>(summary->words * summary->fragments, 1);
    return std::string(words.size() <= shown ? text : text.substr(0, words[shown - 1].end));
  }
  if (!budget_.Take(fragments.size(), summary->separator.size())) return {};
  for (const Fragment& fragment : fragments) {
    // As in Redis, the text after the matches ends at a separator, and the end of the whole text is not one.
    const WordSpan& last = words[fragment.last];
    AppendMarked(text, std::span(words).subspan(fragment.first, fragment.last - fragment.first + 1),
                 words[fragment.first].begin, last.end == text.size() && !last.matches ? last.begin : last.end,
                 highlight, out);
    out += summary->separator;
  }
  return out;
}

}  // namespace tessera::search
