#include "server/durability/snapshot_batch.h"

#include <cstring>
#include <utility>

namespace tessera {

SnapshotBatch::~SnapshotBatch() {
  const bool has_large_values = bytes_.values > bytes_.small_values;
  for (Value& value : values_) {
    if (value.held != nullptr) keyspace_.Release(value.held);
    if (has_large_values && value.object != nullptr && value.object->MemoryBytes() > kSmallValueBytesMax)
      keyspace_.Discard(std::move(value.object));
  }
  total_.copies -= bytes_.copies;
  total_.values -= bytes_.values;
  total_.small_values -= bytes_.small_values;
}

void SnapshotBatch::Count(const Bytes& more) {
  for (Bytes* sum : {&bytes_, &total_}) {
    sum->copies += more.copies;
    sum->values += more.values;
    sum->small_values += more.small_values;
  }
}

size_t SnapshotBatch::Add(int db, const persistence::EntryHeader& header, store::EntryRef entry) {
  if (entry.is_compressed()) {
    const size_t original_bytes = store::CompressedValues::OriginalBytesOf(entry);
    AddCompressed(db, header, std::make_unique<store::CompressedCopy>(entry), original_bytes);
    return original_bytes;
  }
  const store::Object* object = entry.object();
  store::IntScratch scratch;
  const std::string_view text = object == nullptr ? entry.AsString(scratch) : std::string_view();
  const store::HeapString* held = keyspace_.Hold(entry);
  if (object == nullptr && held == nullptr) {
    Append(Kind::kText, db, header, text);
    return text.size();
  }
  const size_t bytes = object != nullptr ? object->MemoryBytes() : text.size();
  const bool is_small = bytes <= kSmallValueBytesMax;
  Value value;
  Kind kind = Kind::kText;
  if (object != nullptr) {
    kind = Kind::kObject;
    value.object = object->Clone();
  } else if (is_small) {
    value.held = held;
  } else {
    kind = Kind::kFrozenString;
    value.frozen = std::make_unique<store::FrozenString>(keyspace_, held);
  }
  Append(kind, db, header, text, &value);
  Count({.values = bytes, .small_values = is_small ? bytes : 0});
  return bytes;
}

void SnapshotBatch::AddCompressed(int db, const persistence::EntryHeader& header,
                                  std::unique_ptr<store::CompressedCopy> copy, size_t original_bytes) {
  Count({.copies = sizeof *copy + copy->bytes(), .values = original_bytes});
  Value value{.compressed = std::move(copy)};
  Append(Kind::kCompressed, db, header, {}, &value);
}

void SnapshotBatch::Append(Kind kind, int db, const persistence::EntryHeader& header, std::string_view text,
                           Value* value) {
  const Record record{.expiry_ms = header.expiry_ms,
                      .key_bytes = header.key.size(),
                      .text_bytes = text.size(),
                      .db = db,
                      .idle_seconds = static_cast<uint32_t>(header.idle_seconds.value_or(0)),
                      .frequency = header.frequency.value_or(0),
                      .kind = kind,
                      .has_idle_seconds = header.idle_seconds.has_value(),
                      .has_frequency = header.frequency.has_value(),
                      .has_value = value != nullptr};
  const auto capacity = [this] { return records_.capacity() + values_.capacity() * sizeof(Value); };
  const size_t capacity_before = capacity();
  // Short strings will fill it. Growing by doubling would copy them again, and leave up to half of it unused.
  constexpr size_t kShortStringsMin = 32, kLastRecordBytes = 2048;
  if (value == nullptr && count_ - values_.size() == kShortStringsMin)
    records_.reserve(kRecordBytesMax + kLastRecordBytes);
  records_.append(reinterpret_cast<const char*>(&record), sizeof record).append(header.key);
  if (value != nullptr)
    values_.push_back(std::move(*value));
  else
    records_.append(text);
  ++count_;
  if (capacity() != capacity_before) Count({.copies = capacity() - capacity_before});
}

bool SnapshotBatch::Read(Position& position, Item& item) const {
  if (position.offset == records_.size()) return false;
  const auto take = [&](size_t bytes) {
    return std::string_view(records_.data() + std::exchange(position.offset, position.offset + bytes), bytes);
  };
  Record record{};
  memcpy(&record, take(sizeof record).data(), sizeof record);
  item.kind = record.kind;
  item.db = record.db;
  item.header = {.key = take(record.key_bytes), .expiry_ms = record.expiry_ms};
  if (record.has_idle_seconds) item.header.idle_seconds = record.idle_seconds;
  if (record.has_frequency) item.header.frequency = record.frequency;
  if (!record.has_value) {
    item.text = take(record.text_bytes);
    return true;
  }
  const Value& value = values_[position.value++];
  if (value.held != nullptr) item.text = {value.held->data(), record.text_bytes};
  item.frozen = value.frozen.get();
  item.object = value.object.get();
  item.compressed = value.compressed.get();
  return true;
}

}  // namespace tessera
