#include "server/search/engine/aggregate/value.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdio>
#include <cstring>
#include <utility>

#include "protocol/number.h"

namespace tessera::search::aggregate {
namespace {

// A value is its kind, then eight little-endian bytes with the number or the length, then the text or the items.
void EncodeValue(const Value& value, std::string& out) {
  out += static_cast<char>(value.kind);
  if (value.absent()) return;
  uint64_t head = value.items != nullptr ? value.items->size() : value.text.size();
  if (value.is(Value::Kind::kNumber)) head = std::bit_cast<uint64_t>(value.number);
  out.append(reinterpret_cast<const char*>(&head), sizeof head);
  out += value.text;
  if (value.items != nullptr)
    for (const Value& item : *value.items) EncodeValue(item, out);
}

bool DecodeValue(std::string_view& bytes, int depth, Value& value) {
  if (bytes.empty() || static_cast<uint8_t>(bytes[0]) > static_cast<uint8_t>(Value::Kind::kMap)) return false;
  value.kind = static_cast<Value::Kind>(bytes[0]);
  bytes.remove_prefix(1);
  if (value.absent()) return true;
  uint64_t head = 0;
  if (bytes.size() < sizeof head) return false;
  std::memcpy(&head, bytes.data(), sizeof head);
  bytes.remove_prefix(sizeof head);
  if (value.is(Value::Kind::kNumber)) {
    value.number = std::bit_cast<double>(head);
    return true;
  }
  constexpr int kDepthMax = 1100;  // the explanation of the deepest query
  if (head > bytes.size() || depth > kDepthMax) return false;
  if (value.is(Value::Kind::kString)) {
    value.text = bytes.substr(0, head);
    bytes.remove_prefix(head);
    return true;
  }
  std::vector<Value> items;
  while (items.size() < head)
    if (!DecodeValue(bytes, depth + 1, items.emplace_back())) return false;
  if (value.is(Value::Kind::kMap) && items.size() % 2 != 0) return false;
  value = value.is(Value::Kind::kMap) ? Value::Map(std::move(items)) : Value::List(std::move(items));
  return true;
}

}  // namespace

// The JSON texts follow in one further column: a list of a missing value as its mark, and then of an entry for each
// column.
std::string EncodeRow(const Row& row) {
  std::string bytes;
  for (const Value& value : row) EncodeValue(value, bytes);
  if (std::ranges::none_of(row, [](const Value& value) { return value.json != nullptr; })) return bytes;
  Row texts(1);
  for (const Value& value : row) texts.push_back(value.json != nullptr ? Value::String(*value.json) : Value());
  EncodeValue(Value::List(std::move(texts)), bytes);
  return bytes;
}

std::optional<Row> DecodeRow(std::string_view bytes) {
  Row row;
  while (!bytes.empty())
    if (!DecodeValue(bytes, 0, row.emplace_back())) return std::nullopt;
  const auto texts = row.empty() ? nullptr : row.back().items;
  if (texts == nullptr || texts->size() != row.size() || !texts->front().is(Value::Kind::kMissing)) return row;
  const auto count = [&texts](Value::Kind kind) { return std::ranges::count(*texts, kind, &Value::kind); };
  const auto strings = count(Value::Kind::kString);
  if (strings == 0 || strings + count(Value::Kind::kMissing) != std::ssize(row)) return row;
  row.pop_back();
  for (size_t i = 0; i < row.size(); ++i)
    if (const Value& text = (*texts)[i + 1]; !text.absent()) row[i].json = std::make_shared<std::string>(text.text);
  return row;
}

Value Value::Null() {
  Value value;
  value.kind = Kind::kNull;
  return value;
}

Value Value::Number(double number) {
  Value value;
  value.kind = Kind::kNumber;
  value.number = number;
  return value;
}

Value Value::String(std::string text) {
  Value value;
  value.kind = Kind::kString;
  value.text = std::move(text);
  return value;
}

Value Value::List(std::vector<Value> items) {
  Value value;
  value.kind = Kind::kList;
  value.items = std::make_shared<const std::vector<Value>>(std::move(items));
  return value;
}

Value Value::Map(std::vector<Value> names_and_values) {
  Value value = List(std::move(names_and_values));
  value.kind = Kind::kMap;
  return value;
}

bool Value::IsTrue() const {
  if (is(Kind::kNumber)) return number != 0;
  return items != nullptr ? !items->empty() : !text.empty();
}

std::optional<double> Value::ToNumber() const {
  if (is(Kind::kNumber)) return number;
  if (!is(Kind::kString)) return std::nullopt;
  return text.empty() ? 0.0 : protocol::ParseDouble(text);
}

std::string Value::ToText() const {
  if (!is(Kind::kNumber)) return text;
  if (std::isnan(number)) return "nan";
  if (std::abs(number) < 0x1p63 && number == std::trunc(number))
    return protocol::Int64Text(static_cast<int64_t>(number));
  char digits[protocol::kMaxDoubleChars];
  return {digits, static_cast<size_t>(std::snprintf(digits, sizeof digits, "%.12g", number))};
}

size_t Value::MemoryBytes() const {
  constexpr size_t kInlineText = 15, kListBytes = 48;
  size_t bytes = sizeof(Value) + (text.capacity() > kInlineText ? text.capacity() : 0);
  if (json != nullptr) bytes += kListBytes + json->size();
  if (items == nullptr) return bytes;
  for (const Value& item : *items) bytes += item.MemoryBytes();
  return bytes + kListBytes + (items->capacity() - items->size()) * sizeof(Value);
}

void Value::AppendIdentity(std::string& out) const {
  out += static_cast<char>(absent() ? Kind::kNull : kind);
  if (is(Kind::kNumber)) {
    const double canonical = std::isnan(number) ? NAN : number + 0.0;  // the sum turns -0 into 0
    out.append(reinterpret_cast<const char*>(&canonical), sizeof canonical);
  } else if (is(Kind::kString)) {
    out += std::to_string(text.size()) + ':';
    out += text;
  } else if (items != nullptr) {
    out += std::to_string(items->size()) + ':';
    for (const Value& item : *items) item.AppendIdentity(out);
  }
}

int CompareForSorting(const Value& a, const Value& b) {
  if (a.absent() || b.absent()) return static_cast<int>(a.absent()) - static_cast<int>(b.absent());
  if (a.kind != b.kind) return a.kind < b.kind ? -1 : 1;
  if (a.is(Value::Kind::kString)) return std::clamp(a.text.compare(b.text), -1, 1);
  if (a.is(Value::Kind::kNumber)) {
    if (std::isnan(a.number) || std::isnan(b.number))
      return static_cast<int>(std::isnan(a.number)) - static_cast<int>(std::isnan(b.number));
    return static_cast<int>(a.number > b.number) - static_cast<int>(a.number < b.number);
  }
  for (size_t i = 0; i < std::min(a.items->size(), b.items->size()); ++i)
    if (const int order = CompareForSorting((*a.items)[i], (*b.items)[i]); order != 0) return order;
  return static_cast<int>(a.items->size() > b.items->size()) - static_cast<int>(a.items->size() < b.items->size());
}

bool SortsBefore(const Row& a, const Row& b, const std::vector<SortColumn>& order) {
  for (const SortColumn& by : order) {
    const Value &x = a[by.column], &y = b[by.column];
    if (const int sign = CompareForSorting(x, y); sign != 0)
      return by.descending && !x.absent() && !y.absent() ? sign > 0 : sign < 0;
  }
  return false;
}

}  // namespace tessera::search::aggregate
