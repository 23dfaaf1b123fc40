// Reads and checks the values of a document that an index stores.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "server/base/byte_budget.h"
#include "server/search/engine/document.h"
#include "server/search/engine/schema.h"
#include "server/search/engine/text.h"

namespace tessera::search {

inline constexpr uint32_t kPositionMax = (1u << 25) - 1;
// A term counts so much, plus its length, against the limit for one document.
inline constexpr size_t kBudgetBytesPerTerm = 40;

// The value of a NUMERIC field, or a point of a GEO field. Points are ordered by latitude, which is their `value`.
struct IndexedNumber {
  double value = 0, longitude = 0;
  uint16_t field = 0;

  bool operator==(const IndexedNumber&) const = default;
};

struct Analysis {
  struct Text {
    uint16_t field = 0;
    std::string_view text;  // refers to the document
  };
  struct Vector {
    uint16_t field = 0;
    std::string bytes;
    uint64_t fingerprint = 0;  // set by PreparedDocument
  };
  std::string language;
  std::vector<Text> texts;         // the values of the TEXT and TAG fields
  std::vector<std::string> terms;  // of the other fields; see dictionary.h
  std::vector<IndexedNumber> numbers;
  std::vector<Vector> vectors;
  double score = 1;
  std::string payload;
  std::optional<uint16_t> invalid_field;  // after a failure
};

// Fails if a value does not fit its field's type, or if the budget is exceeded. Such a document is not indexed at all.
std::string Analyze(const Document& document, const Schema& schema, ByteBudget& budget, Analysis& analysis);
std::string TooExpensiveError(const Field& field);

// The terms under which a word of a TEXT field is found: itself, its stem, its sound and its synonym groups.
using TermVisitor = std::function<void(std::string_view term)>;
void VisitTermsOfWord(std::string_view word, const Field& field, const Schema& schema, const std::string& language,
                      const TermVisitor& visit);

}  // namespace tessera::search
