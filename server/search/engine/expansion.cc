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
    const std::string_view stem =
        index.stemmers().Stem(node.text, options.language.empty() ? schema.language : options.language);
    terms.push_back({StemTerm(stem), stemmed});
    if (stem != node.text) terms.push_back({WordTerm(stem), stemmed});
  }
  if (phonetic.any() && node.phonetic.value_or(true)) terms.push_back({PhoneticTerm(PhoneticKey(node.text)), phonetic});
  if (const auto groups = schema.synonyms.find(node.text); groups != schema.synonyms.end())
    for (const std::string& group : groups->second) terms.push_back({SynonymTerm(group), node.text_fields});
  return terms;
}

std::vector<TermId> ExpandPattern(const QueryNode& node, std::string_view prefix, const QueryOptions& options,
                                  const Dictionary& dictionary, const std::function<bool()>& expired) {
  using Kind = QueryNode::Kind;
  const std::u32string pattern = DecodeUtf8(node.text);
  const bool is_affix = node.kind != Kind::kWildcard && node.kind != Kind::kFuzzy;
  if (is_affix && node.text.size() < options.prefix_length_min) return {};
  // Only the terms that start with this text can match.
  std::string start;
  if (node.kind == Kind::kPrefix) start = node.text;
  if (node.kind == Kind::kWildcard) start = node.text.substr(0, node.text.find_first_of("*?\\"));
  const std::u32string_view after_start = std::u32string_view(pattern).substr(DecodeUtf8(start).size());

  const auto matches = [&](std::string_view rest) {
    switch (node.kind) {
      case Kind::kSuffix:
        return rest.ends_with(node.text);
      case Kind::kInfix:
        return rest.find(node.text) != std::string_view::npos;
      case Kind::kWildcard:
        return MatchesWildcard(after_start, DecodeUtf8(rest));
      case Kind::kFuzzy:
        return !rest.empty() && EditDistance(pattern, DecodeUtf8(rest), node.edits) <= node.edits;
      default:
        return true;
    }
  };
  std::vector<TermId> terms;
  size_t visited = 0;
  dictionary.ForEach(std::string(prefix) + start, [&](std::string_view rest, TermId term) {
    if (matches(rest)) terms.push_back(term);
    return terms.size() < options.expansions_max && (visited++ % 256 != 0 || !expired());
  });
  return terms;
}

}  // namespace tessera::search
