// Reads one top-level field from the JSON attributes of a member, without parsing the rest.
// Attributes are not validated when they are set. Like Redis, the reader does not look beyond the field.
#pragma once

#include <cstdint>
#include <forward_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tessera::vector_set {

// A value in a filter. Booleans are the numbers 0 and 1.
struct Operand {
  enum class Kind : uint8_t { kNumber, kString, kList, kNull };
  Kind kind = Kind::kNumber;
  double number = 0;
  std::string_view text;
  const std::vector<Operand>* items = nullptr;  // null for a list inside a list
};

// Owns what operands point to, if that is not their source text.
struct OperandStorage {
  std::forward_list<std::string> strings;
  std::forward_list<std::vector<Operand>> lists;
};

// Returns nothing if the field is missing, malformed, or holds an object.
std::optional<Operand> ReadField(std::string_view json, std::string_view name, OperandStorage& storage);

// These take the start of `rest`. They leave `rest` unchanged if it does not begin with such a token.
std::optional<double> TakeNumber(std::string_view& rest);
// `rest` begins with the quote. The result keeps its backslashes.
std::optional<std::string_view> TakeQuoted(std::string_view& rest);
// Skips white space first.
bool TakePrefix(std::string_view& rest, std::string_view prefix);
void SkipSpace(std::string_view& rest);

// As strtod reads it, if that takes the whole text.
std::optional<double> ToDouble(std::string_view text);

}  // namespace tessera::vector_set
