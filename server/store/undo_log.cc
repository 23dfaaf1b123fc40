#include "server/store/undo_log.h"

#include <algorithm>
#include <utility>

#include "server/store/check.h"
#include "server/store/compressed_values.h"
#include "server/store/entry_block.h"

namespace tessera::store {

UndoLog::UndoLog(Keyspace& keyspace) : keyspace_(keyspace) {
  STORE_CHECK(keyspace.undo_log_ == nullptr);
  keyspace.undo_log_ = this;
  keyspace.AddObserver(this);
}

UndoLog::~UndoLog() {
  keyspace_.RemoveObserver(this);
  keyspace_.undo_log_ = nullptr;
  for (Saved& saved : saved_) {
    if (saved.held != nullptr) keyspace_.Release(saved.held);
    if (saved.object == nullptr) continue;
    // A clone that still shares most of its memory is freed at once. A deleted value may take long.
    const EntryRef entry = saved.db->Peek(saved.key);
    const bool is_mostly_shared = entry && entry.MemoryBytes() >= saved.object->MemoryBytes() / 2;
    if (!is_mostly_shared) keyspace_.Discard(std::move(saved.object));
  }
}

UndoLog::Saved* UndoLog::FindWholeValue(const Database& db, const KeyRef& key) {
  for (auto [place, end] = whole_values_.equal_range(key.hash()); place != end; ++place)
    if (Saved& saved = saved_[place->second]; saved.db == &db && saved.key == key.text()) return &saved;
  return nullptr;
}

void UndoLog::OnChange(int db, uint16_t slot, std::string_view key, ChangeKind /*kind*/) {
  if (Saved* saved = FindWholeValue(keyspace_.db(db), keyspace_.Prepare(key, slot))) saved->has_changed = true;
}

void UndoLog::SaveUsage(int db, std::string_view key) {
  if (const EntryRef entry = keyspace_.db(db).Peek(key))
    usages_.try_emplace({db, std::string(key)},
                        keyspace_.counts_uses() ? keyspace_.Frequency(entry) : keyspace_.IdleSeconds(entry));
}

[[gnu::noinline]] void UndoLog::Save(Database& db, const KeyRef& key) {
  if (std::exchange(has_saved_next_change_, false) || FindWholeValue(db, key) != nullptr) return;
  whole_values_.emplace(key.hash(), saved_.size());
  Saved& saved = saved_.emplace_back(Saved{&db, std::string(key.text())});
  const EntryRef entry = db.Peek(key);
  if (!entry) return;
  if (entry.has_expiry()) saved.expiry = Expiry::AtMs(entry.expiry_ms());
  if (entry.is_on_disk()) {
    saved.kind = Saved::Kind::kOnDisk;
    saved.bytes = CompressedValues::Payload(entry).bytes;
    saved.records = std::make_unique<DiskValue>(entry);
    return;
  }
  const ExpansionScope scope(keyspace_);
  if (const Object* object = entry.object()) {
    saved.kind = Saved::Kind::kObject;
    saved.object = object->Clone();
    return;
  }
  saved.kind = Saved::Kind::kString;
  saved.held = keyspace_.Hold(entry);
  IntScratch scratch;
  if (saved.held == nullptr) saved.bytes = entry.AsString(scratch);
}

[[gnu::noinline]] void UndoLog::SaveRange(Database& db, const KeyRef& key, size_t offset, size_t length) {
  const EntryRef entry = db.Peek(key);
  const bool is_long_string = entry && entry.encoding() == Encoding::kHeap && !entry.is_compressed();
  if (!is_long_string || db.IsExpired(entry) || FindWholeValue(db, key) != nullptr) return;
  IntScratch scratch;
  const std::string_view value = entry.AsString(scratch);
  offset = std::min(offset, value.size());
  saved_.push_back({.db = &db,
                    .key = std::string(key.text()),
                    .kind = Saved::Kind::kRange,
                    .bytes = std::string(value.substr(offset, length)),
                    .offset = offset,
                    .old_length = value.size(),
                    .has_changed = true});
  has_saved_next_change_ = true;
}

void UndoLog::Undo() {
  keyspace_.undo_log_ = nullptr;
  // A key that was deleted because it had expired comes back too, since the replicas still have it.
  const std::optional<ExpiryMode> mode = keyspace_.SetExpiryMode(ExpiryMode::kIgnore);
  for (size_t i = saved_.size(); i-- > 0;) {
    if (!saved_[i].has_changed) continue;
    const bool is_restored = Restore(saved_[i]);
    STORE_CHECK(is_restored);
  }
  keyspace_.SetExpiryMode(mode);
  for (const auto& [key, usage] : usages_) {
    keyspace_.db(key.first).SetIdleSeconds(key.second, usage);
    keyspace_.db(key.first).SetFrequency(key.second, static_cast<uint8_t>(usage));
  }
}

bool UndoLog::Restore(Saved& saved) {
  Database& db = *saved.db;
  switch (saved.kind) {
    case Saved::Kind::kNoKey:
      db.Erase(saved.key);
      return true;
    case Saved::Kind::kObject:
      return db.SetObject(saved.key, std::move(saved.object), saved.expiry);
    case Saved::Kind::kString:
      if (saved.held != nullptr) return db.SetString(saved.key, {saved.held->data(), saved.held->size}, saved.expiry);
      return db.SetString(saved.key, saved.bytes, saved.expiry);
    case Saved::Kind::kOnDisk:
      return db.SetPayload(saved.key, saved.bytes, saved.expiry);
    case Saved::Kind::kRange:
      break;
  }
  db.AnnounceWrite(saved.key, saved.offset, saved.bytes.size());
  const std::optional<std::span<char>> bytes = db.ResizeString(saved.key, saved.old_length);
  if (bytes) std::ranges::copy(saved.bytes, bytes->subspan(saved.offset).begin());
  return bytes.has_value();
}

}  // namespace tessera::store
