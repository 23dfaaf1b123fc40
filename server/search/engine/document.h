// The only view that the search library has of a hash or a JSON value.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tessera::search {

struct FieldValue {
  enum class Kind : uint8_t { kNull, kBool, kNumber, kString, kArray, kObject };
  Kind kind = Kind::kString;  // always kString in a hash
  std::string_view text;      // of a string, or "true" or "false"
  double number = 0;
  std::vector<FieldValue> elements;  // of an array
};

using NamedValues = std::vector<std::pair<std::string, std::string>>;

// A document and the views that it returns are valid until the keyspace changes.
// Each result counts against the budget that it was opened with, and is empty if that is exceeded.
class Document {
 public:
  virtual ~Document() = default;

  // The values at a hash field or a JSONPath, for indexing. A hash has at most one.
  virtual std::vector<FieldValue> Values(std::string_view path) const = 0;
  // The same as a reply shows it. For JSON, dialects 1 and 2 give the first match (a string without quotes, anything
  // else as JSON text), and later dialects give a JSON array of all matches.
  virtual std::optional<std::string> Load(std::string_view path, int dialect) const = 0;
  // Appends all fields of a hash, or "$" and the JSON text.
  virtual void LoadAll(int dialect, NamedValues& out) const = 0;
};

}  // namespace tessera::search
