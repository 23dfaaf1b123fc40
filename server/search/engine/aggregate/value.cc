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
  if (bytes.empty() || static_cast<uint8_t>(bytes[0]) > static_cast<uint8_t>(Value::Kind::kList)) return false;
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
  if (head > bytes.size() || depth > 8) return false;
  if (value.is(Value::Kind::kString)) {
    value.text = bytes.substr(0, head);
    bytes.remove_prefix(head);
    return true;
  }
  std::vector<Value> items;
  while (items.size() < head)
    if (!DecodeValue(bytes, depth + 1, items.emplace_back())) return false;
  value = Value::List(std::move(items));
  return true;
}

}  // namespace

std::string EncodeRow(const Row& row) {
  std::string bytes;
  for (const Value& value : row) EncodeValue(value, bytes);
  return bytes;
}

std::optional<Row> DecodeRow(std::string_view bytes) {
  Row row;
  while (!bytes.empty())
    if (!DecodeValue(bytes, 0, row.emplace_back())) return std::nullopt;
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

bool Value::IsTrue() const {
  if (is(Kind::kNumber)) return number != 0;
  return is(Kind::kList) ? !items->empty() : !text.empty();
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
  } else if (is(Kind::kList)) {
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

}  // namespace tessera::search::aggregate
