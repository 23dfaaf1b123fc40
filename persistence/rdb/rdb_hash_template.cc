#include "persistence/rdb/rdb_hash_template.h"

#include <algorithm>

#include "fmt/format.h"
#include "persistence/rdb/packed_reader.h"
#include "persistence/rdb/rdb_format.h"

namespace tessera::persistence {
namespace {

constexpr uint64_t kNamesInListpack = 0, kNamesAsStrings = 1;
// One call's work, in bytes. A small field counts as kFieldWork.
constexpr uint64_t kTemplateWorkMax = 256 << 10;
constexpr uint64_t kFieldWork = 1 << 10;

// Reads and decodes a string. Leaves the cursor where it was if the string is incomplete.
RdbGot ReadWholeString(RdbCursor& cursor, std::string* scratch, std::string_view* text) {
  const size_t begin = cursor.position();
  RdbString stored;
  const RdbGot got = cursor.String(&stored);
  if (got == RdbGot::kNeedMore) cursor.Seek(begin);
  if (got != RdbGot::kOk) return got;
  return RdbCursor::Decode(stored, scratch, text) ? RdbGot::kOk : cursor.Bad(begin, std::string(kBrokenCompression));
}

// Reads a listpack, validates it and counts its elements.
RdbGot ReadWholeListpack(RdbCursor& cursor, std::string* scratch, std::string_view* blob, uint64_t* count) {
  const size_t begin = cursor.position();
  if (const RdbGot got = ReadWholeString(cursor, scratch, blob); got != RdbGot::kOk) return got;
  PackedReader reader(PackedFormat::kListpack, *blob);
  PackedElement element;
  PackedReader::Got got = PackedReader::Got::kElement;
  while (got == PackedReader::Got::kElement) got = reader.Next(&element);
  *count = reader.count();
  if (got == PackedReader::Got::kEnd) return RdbGot::kOk;
  return cursor.Bad(begin, fmt::format("its listpack is broken: {}", reader.reason()));
}

}  // namespace

void FieldNames::Add(std::string_view name) {
  text_.append(name);
  ends_.push_back(text_.size());
}

RdbGot FieldNames::Check(RdbCursor& cursor) const {
  if (size() == 0) return cursor.Bad(cursor.position(), "a hash template has no fields");
  std::vector<std::string_view> sorted(size());
  for (size_t i = 0; i < size(); ++i) sorted[i] = (*this)[i];
  std::ranges::sort(sorted);
  if (std::ranges::adjacent_find(sorted) == sorted.end()) return RdbGot::kOk;
  return cursor.Bad(cursor.position(), "a field occurs twice in a hash template");
}

RdbGot FieldNames::ReadStrings(RdbCursor& cursor, uint64_t count) {
  std::string scratch;
  while (size() < count) {
    std::string_view name;
    if (const RdbGot got = ReadWholeString(cursor, &scratch, &name); got != RdbGot::kOk) return got;
    Add(name);
  }
  return Check(cursor);
}

RdbGot FieldNames::ReadListpack(RdbCursor& cursor) {
  std::string scratch;
  std::string_view blob;
  uint64_t count = 0;
  if (const RdbGot got = ReadWholeListpack(cursor, &scratch, &blob, &count); got != RdbGot::kOk) return got;
  PackedReader reader(PackedFormat::kListpack, blob);
  PackedElement element;
  char number[PackedElement::kNumberTextMax];
  while (reader.Next(&element) == PackedReader::Got::kElement) Add(element.ToText(number));
  return Check(cursor);
}

RdbGot HashTemplates::ReadRecord(RdbCursor& cursor) {
  if (incomplete_ == nullptr) {
    const size_t begin = cursor.position();
    uint64_t id = 0;
    RdbGot got = cursor.Length(&id);
    if (got == RdbGot::kOk) got = cursor.Length(&incomplete_count_);
    if (got == RdbGot::kNeedMore) cursor.Seek(begin);
    if (got != RdbGot::kOk) return got;
    const auto [place, is_new] = by_id_.try_emplace(id);
    if (!is_new) return cursor.Bad(begin, fmt::format("hash template {} is defined twice", id));
    incomplete_ = &place->second;
  }
  const RdbGot got = incomplete_->ReadStrings(cursor, incomplete_count_);
  if (got == RdbGot::kOk) incomplete_ = nullptr;
  return got;
}

const FieldNames* HashTemplates::Find(uint64_t id) const {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? nullptr : &found->second;
}

bool TemplateHashReader::Reads(uint8_t type) {
  return type >= kRdbTypeHashNamesListpack && type <= kRdbTypeHashTemplateStrings;
}

RdbStep TemplateHashReader::Read(RdbCursor& cursor, SnapshotVisitor& visitor) {
  RdbGot got = RdbGot::kOk;
  if (phase_ == Phase::kHead) {
    const size_t begin = cursor.position();
    got = ReadHead(cursor);
    if (got == RdbGot::kNeedMore) cursor.Seek(begin);
  }
  if (got == RdbGot::kOk && phase_ == Phase::kNameStrings) got = own_names_.ReadStrings(cursor, own_count_);
  if (got == RdbGot::kOk) {
    phase_ = Phase::kValues;
    const bool packed = type_ == kRdbTypeHashNamesListpack || type_ == kRdbTypeHashTemplateListpack;
    got = packed ? ReadPackedValues(cursor, visitor) : ReadValueStrings(cursor, visitor);
  }
  if (got != RdbGot::kOk) return got == RdbGot::kNeedMore ? RdbStep::kNeedMore : RdbStep::kFailed;
  if (values_read_ < names().size()) return RdbStep::kPart;
  visitor.EndValue();
  return RdbStep::kDone;
}

RdbGot TemplateHashReader::ReadHead(RdbCursor& cursor) {
  if (type_ == kRdbTypeHashTemplateListpack) return RdbGot::kOk;
  const size_t begin = cursor.position();
  uint64_t number = 0;
  if (const RdbGot got = cursor.Length(&number); got != RdbGot::kOk) return got;
  if (type_ == kRdbTypeHashTemplateStrings) return UseTemplate(cursor, number, begin);
  if (number == kNamesInListpack) return own_names_.ReadListpack(cursor);
  if (number != kNamesAsStrings) return cursor.Bad(begin, fmt::format("unknown format {} of its field names", number));
  const RdbGot got = cursor.Length(&own_count_);
  if (got == RdbGot::kOk) phase_ = Phase::kNameStrings;
  return got;
}

RdbGot TemplateHashReader::UseTemplate(RdbCursor& cursor, uint64_t id, size_t position) {
  template_ = templates_ == nullptr ? nullptr : templates_->Find(id);
  if (template_ != nullptr) return RdbGot::kOk;
  return cursor.Bad(position, fmt::format("it refers to hash template {}, which is not defined", id));
}

RdbGot TemplateHashReader::ReadPackedValues(RdbCursor& cursor, SnapshotVisitor& visitor) {
  const size_t begin = cursor.position();
  std::string_view blob;
  uint64_t count = 0;
  if (const RdbGot got = ReadWholeListpack(cursor, &scratch_, &blob, &count); got != RdbGot::kOk) return got;
  PackedReader reader(PackedFormat::kListpack, blob);
  PackedElement element;
  if (reader.Next(&element) != PackedReader::Got::kElement) return cursor.Bad(begin, "its listpack is empty");
  if (type_ == kRdbTypeHashTemplateListpack) {
    if (!element.is_number) return cursor.Bad(begin, "its listpack does not begin with the id of a template");
    const RdbGot got = UseTemplate(cursor, static_cast<uint64_t>(element.number), begin);
    if (got != RdbGot::kOk) return got;
  }
  if (count - 1 != names().size())
    return cursor.Bad(begin, fmt::format("it has {} values for {} fields", count - 1, names().size()));
  visitor.BeginHash(header_, names().size(), false);
  char number[PackedElement::kNumberTextMax];
  while (reader.Next(&element) == PackedReader::Got::kElement)
    visitor.Pair(names()[values_read_++], element.ToText(number), kNoExpiry);
  return RdbGot::kOk;
}

RdbGot TemplateHashReader::ReadValueStrings(RdbCursor& cursor, SnapshotVisitor& visitor) {
  for (uint64_t work = 0; values_read_ < names().size() && work <= kTemplateWorkMax;) {
    std::string_view value;
    if (const RdbGot got = ReadWholeString(cursor, &scratch_, &value); got != RdbGot::kOk) return got;
    if (values_read_ == 0) visitor.BeginHash(header_, names().size(), false);
    const std::string_view name = names()[values_read_++];
    visitor.Pair(name, value, kNoExpiry);
    work += kFieldWork + name.size() + value.size();
  }
  return RdbGot::kOk;
}

}  // namespace tessera::persistence
