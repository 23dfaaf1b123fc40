// The syntax tree of a path. path_parser.cc builds it, and path_evaluator.cc runs it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/types/json/document.h"

namespace tessera::json {

struct Expression;
struct Function;

struct Selector {
  enum class Type : uint8_t { kName, kIndex, kWildcard, kSlice, kFilter };
  Type type = Type::kWildcard;
  std::string label;
  std::optional<int64_t> start, end;  // an index is in `start`
  int64_t step = 1;
  std::vector<Expression> filter;  // one
  bool tests_itself = false;  // Valkey applies a filter to the elements of an array, but to any other value as a whole
};

struct Segment {
  bool descends = false;  // `..`
  std::vector<Selector> selectors;

  bool singular() const { return !descends && selectors.size() == 1 && selectors[0].type <= Selector::Type::kIndex; }
};

struct Query {
  bool relative = false;  // begins with `@`
  std::vector<Segment> segments;

  bool singular() const;
};

struct Expression {
  enum class Type : uint8_t { kLiteral, kQuery, kCall, kNot, kAnd, kOr };
  Type type = Type::kLiteral;
  Document literal;
  Query query;
  const Function* function = nullptr;  // also of comparisons and arithmetic
  std::vector<Expression> operands;
};

inline bool Query::singular() const { return std::ranges::all_of(segments, &Segment::singular); }

}  // namespace tessera::json
