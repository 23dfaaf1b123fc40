// Turns a document into the terms, numbers and vectors that an index stores.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/base/byte_budget.h"
#include "server/search/engine/document.h"
#include "server/search/engine/schema.h"
#include "server/search/engine/text.h"
#include "server/vectors/space.h"

namespace tessera::search {

inline constexpr uint32_t kPositionMax = (1u << 25) - 1;

// The value of a NUMERIC field, or a point of a GEO field. Points are ordered by latitude, which is their `value`.
struct IndexedNumber {
  double value = 0, longitude = 0;
  uint16_t field = 0;
};

struct Analysis {
  struct Token {
    std::string term;  // see dictionary.h
    uint32_t position = 0;
    uint8_t text_ordinal = 0;
  };
  struct Vector {
    uint16_t field = 0;
    std::string bytes;
  };
  std::vector<Token> tokens;
  std::vector<IndexedNumber> numbers;
  std::vector<Vector> vectors;
  double score = 1;
  double length = 0;  // the words, each counted with its field's weight
  std::string payload;
};

// Fails if a value does not fit its field's type, or if the budget is exceeded. Such a document is not indexed at all.
std::string Analyze(const Document& document, const Schema& schema, Stemmers& stemmers, ByteBudget& budget,
                    Analysis& analysis);

// The terms under which a word of a TEXT field is found: itself, its stem, its sound and its synonym groups.
std::vector<std::string> TermsOfWord(std::string_view word, const Field& field, const Schema& schema,
                                     Stemmers& stemmers, const std::string& language);

vectors::Space SpaceOf(const VectorOptions& options);

}  // namespace tessera::search
