// HIGHLIGHT and SUMMARIZE: marks the matching words of a text, and cuts it down to fragments around them.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/search/engine/expansion.h"
#include "server/search/engine/index.h"
#include "server/search/engine/query.h"

namespace tessera::search {

struct HighlightOptions {
  std::vector<std::string> fields;  // empty: all TEXT fields
  std::string open = "<b>", close = "</b>";
};

struct SummaryOptions {
  std::vector<std::string> fields;  // empty: all TEXT fields
  size_t fragments = 3, words = 20;
  std::string separator = "... ";
};

class Highlighter {
 public:
  // It refers to both arguments.
  Highlighter(const Query& query, const Index& index);
  // `field` is a TEXT field. Either of the options may be null. `out` is incomplete if the query's budget is exceeded.
  Resumable Apply(std::string_view text, const Field& field, const HighlightOptions* highlight,
                  const SummaryOptions* summary, std::string& out) const;

 private:
  void AddTerms(const QueryNode& node, const QueryOptions& options);
  bool Matches(const std::string& word, const Field& field) const;

  const Index& index_;
  ByteBudget& budget_;
  std::string language_;
  std::map<std::string, TextFields, std::less<>> terms_;
  std::vector<std::pair<WordPattern, TextFields>> patterns_;
};

}  // namespace tessera::search
