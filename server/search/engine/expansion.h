// The terms that a word of a query stands for: itself, its stem, its sound and its synonyms, or the words that match
// its pattern.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/search/engine/index.h"
#include "server/search/engine/query.h"

namespace tessera::search {

struct Expansion {
  std::string term;  // see dictionary.h
  TextFields fields;
};

// For a kTerm node. The word itself comes first.
std::vector<Expansion> ExpandWord(const QueryNode& node, const QueryOptions& options, const Index& index);

// A prefix, suffix, infix, wildcard or fuzzy term. It refers to the node.
class WordPattern {
 public:
  WordPattern(const QueryNode& node, const QueryOptions& options);

  // A prefix, suffix or infix that is too short matches nothing.
  bool too_short() const { return too_short_; }
  // Only words that start with this text can match.
  std::string start() const;
  bool Matches(std::string_view word) const;
  // The edits of a word that matches a fuzzy term, and 0 for other patterns.
  int EditsTo(std::string_view word) const;

 private:
  const QueryNode& node_;
  std::u32string letters_;
  bool too_short_;
};

}  // namespace tessera::search
