// The values that flow through an aggregation, with Redis's rules for converting, comparing and printing them.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tessera::search::aggregate {

struct Value {
  // A missing value is a field that the document lacks. It is left out of replies, while null is sent.
  enum class Kind : uint8_t { kMissing, kNull, kNumber, kString, kList, kMap };

  static Value Null();
  static Value Number(double number);
  static Value String(std::string text);
  static Value List(std::vector<Value> items);
  static Value Map(std::vector<Value> names_and_values);

  bool is(Kind other) const { return kind == other; }
  bool absent() const { return is(Kind::kMissing) || is(Kind::kNull); }

  bool IsTrue() const;
  // A string converts if all of it is a number. The empty string is 0.
  std::optional<double> ToNumber() const;
  // Whole numbers are printed in full, and others with 12 digits.
  std::string ToText() const;
  size_t MemoryBytes() const;
  // Appends bytes that are equal exactly for equal values.
  void AppendIdentity(std::string& out) const;

  Kind kind = Kind::kMissing;
  double number = 0;
  std::string text;
  std::shared_ptr<const std::vector<Value>> items;
  // From dialect 3 on, a JSON field computes as its first value, and a reply shows this array of all its matches.
  std::shared_ptr<const std::string> json;
};

using Row = std::vector<Value>;

// Rows as bytes, for other nodes. Decoding returns nothing for bytes that EncodeRow cannot have written.
std::string EncodeRow(const Row& row);
std::optional<Row> DecodeRow(std::string_view bytes);

// A total order for sorting: numbers, then strings, then lists, then absent values.
int CompareForSorting(const Value& a, const Value& b);

struct SortColumn {
  size_t column = 0;
  bool descending = false;
};
// Absent values come last in both directions.
bool SortsBefore(const Row& a, const Row& b, const std::vector<SortColumn>& order);

}  // namespace tessera::search::aggregate
