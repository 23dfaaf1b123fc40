// The terms that a word of a query stands for: itself, its stem, its sound and its synonyms, or the words that match
// its pattern.
#pragma once

#include <functional>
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

// For the other kinds of words. `prefix` selects the words or the tags of one field. `expired` is polled.
std::vector<TermId> ExpandPattern(const QueryNode& node, std::string_view prefix, const QueryOptions& options,
                                  const Dictionary& dictionary, const std::function<bool()>& expired);

}  // namespace tessera::search
