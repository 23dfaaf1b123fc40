#include "server/search/engine/expansion.h"

#include "server/search/engine/phonetic.h"

namespace tessera::search {

std::vector<Expansion> ExpandWord(const QueryNode& node, const QueryOptions& options, const Index& index) {
  std::vector<Expansion> terms = {{WordTerm(node.text), node.text_fields}};
  if (node.verbatim || options.verbatim || node.text.empty()) return terms;
  const Schema& schema = index.schema();
  TextFields stemmed, phonetic;
  for (const Field& field : schema.fields) {
    if (field.type != FieldType::kText || !node.text_fields[field.text_ordinal]) continue;
    stemmed[field.text_ordinal] = !field.no_stem;
    phonetic[field.text_ordinal] = !field.phonetic.empty();
  }
  if (stemmed.any()) {
    const std::string_view stem = Stem(node.text, options.language.empty() ? schema.language : options.language);
    terms.push_back({StemTerm(stem), stemmed});
    if (stem != node.text) terms.push_back({WordTerm(stem), stemmed});
  }
  if (phonetic.any() && node.phonetic.value_or(true)) terms.push_back({PhoneticTerm(PhoneticKey(node.text)), phonetic});
  if (const auto groups = schema.synonyms.find(node.text); groups != schema.synonyms.end())
    for (const std::string& group : groups->second)
      if (!index.Hides(node.text, group)) terms.push_back({SynonymTerm(group), node.text_fields});
  return terms;
}

WordPattern::WordPattern(const QueryNode& node, const QueryOptions& options)
    : node_(node),
      letters_(DecodeUtf8(node.text)),
      too_short_(node.kind != QueryNode::Kind::kWildcard && node.kind != QueryNode::Kind::kFuzzy &&
                 node.text.size() < options.prefix_length_min) {}

std::string WordPattern::start() const {
  if (node_.kind == QueryNode::Kind::kWildcard) return node_.text.substr(0, node_.text.find_first_of("*?\\"));
  return node_.kind == QueryNode::Kind::kPrefix ? node_.text : "";
}

int WordPattern::EditsTo(std::string_view word) const {
  return node_.edits == 0 ? 0 : EditDistance(letters_, DecodeUtf8(word), node_.edits);
}

bool WordPattern::Matches(std::string_view word) const {
  using Kind = QueryNode::Kind;
  if (too_short_) return false;
  switch (node_.kind) {
    case Kind::kSuffix:
      return word.ends_with(node_.text);
    case Kind::kInfix:
      return word.find(node_.text) != std::string_view::npos;
    case Kind::kWildcard:
      return MatchesWildcard(letters_, DecodeUtf8(word));
    case Kind::kFuzzy:
      return !word.empty() && EditDistance(letters_, DecodeUtf8(word), node_.edits) <= node_.edits;
    default:
      return word.starts_with(node_.text);
  }
}

}  // namespace tessera::search
