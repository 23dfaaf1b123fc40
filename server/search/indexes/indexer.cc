#include "server/search/indexes/indexer.h"

#include <optional>

#include "server/base/slice.h"
#include "server/search/indexes/documents.h"

namespace tessera::search {

Indexer::Indexer(store::Keyspace& keyspace, const Indexes& indexes, std::function<void()> flushed,
                 std::function<void()> swapped)
    : keyspace_(keyspace), indexes_(indexes), flushed_(std::move(flushed)), swapped_(std::move(swapped)) {}

void Indexer::Observe(bool on) {
  if (std::exchange(observing_, on) == on) return;
  if (on)
    keyspace_.AddObserver(this);
  else
    keyspace_.RemoveObserver(this);
}

void Indexer::OnChange(int db, uint16_t /*slot*/, std::string_view key, store::ChangeKind kind) {
  using store::ChangeKind;
  if (db != 0 || kind == ChangeKind::kInternal || kind == ChangeKind::kForm) return;
  const bool gone = kind == ChangeKind::kDeleted || kind == ChangeKind::kExpired || kind == ChangeKind::kEvicted ||
                    kind == ChangeKind::kMovedAway;
  bool covered = false;
  for (const auto& [name, live] : indexes_) {
    if (!live->schema().Covers(key)) continue;
    covered = true;
    if (gone) live->index.Remove(key);
    if (kind == ChangeKind::kEvicted) live->index.FreeRetired();  // at once, so that eviction sees the freed memory
  }
  if (!covered || gone) return;
  if (noted_.empty() || noted_.back().key != key) noted_.push_back({std::string(key), false});
  noted_.back().value_changed |= kind != ChangeKind::kExpiry;
}

void Indexer::OnFlush(int db) {
  if (db != 0) return;
  noted_.clear();
  dropped_keys_.clear();
  flushed_();
}

void Indexer::OnDropSlot(int db, uint16_t slot) {
  if (db != 0 || indexes_.empty()) return;
  uint64_t cursor = 0;
  do {
    cursor = keyspace_.db(0).ScanSlot(slot, cursor, SIZE_MAX,
                                      [this](store::EntryRef entry) { dropped_keys_.emplace_back(entry.key()); });
  } while (cursor != 0);
}

void Indexer::OnSwap(int first, int second) {
  if ((first == 0) != (second == 0)) swapped_();
}

void Indexer::Update(LiveIndex& live, std::string_view key, bool value_changed) {
  // The limit does not depend on options, so that all nodes index the same documents.
  constexpr size_t kBytesPerDocument = 16 << 20, kBytesPerStoredByte = 32;
  ByteBudget budget(kBytesPerDocument);
  const std::unique_ptr<Document> document = OpenDocument(keyspace_, key, live.schema().on, budget);
  if (document == nullptr) return live.index.Remove(key);
  const store::EntryRef entry = keyspace_.db(0).Peek(key);
  budget.Allow(kBytesPerStoredByte * entry.object()->MemoryBytes());
  std::string error;
  if (live.filter && !live.filter(key, *document, budget)) {
    live.index.Remove(key);
    if (budget.exceeded()) error = "The FILTER is too expensive to evaluate";
  } else {
    const int64_t stale_after_ms = StaleAfterMs(entry, keyspace_.now_ms());
    if (!value_changed && live.index.SetStaleAfter(key, stale_after_ms)) return;
    const int64_t start_us = MonotonicUs();
    error = live.index.Put(key, *document, budget, stale_after_ms);
    live.indexing_us += MonotonicUs() - start_us;
  }
  if (error.empty()) return;
  ++live.failures;
  live.last_error = std::move(error);
  live.last_error_key = key;
}

void Indexer::UpdateEverywhere(std::string_view key, bool value_changed) {
  for (const auto& [name, live] : indexes_)
    if (live->schema().Covers(key)) Update(*live, key, value_changed);
}

bool Indexer::CatchUp() {
  for (const NotedKey& note : std::exchange(noted_, {})) UpdateEverywhere(note.key, note.value_changed);

  // The clock is read only if there is something to do.
  auto time_is_up = [slice = std::optional<Slice>()]() mutable {
    if (!slice) slice = Slice();
    return slice->IsOver();
  };
  while (!dropped_keys_.empty()) {
    UpdateEverywhere(dropped_keys_.front(), false);
    dropped_keys_.pop_front();
    if (time_is_up()) return true;
  }
  for (const auto& [name, live] : indexes_)
    while (const auto key = live->index.FirstStale(keyspace_.now_ms())) {
      Update(*live, *key, true);
      if (time_is_up()) return true;
    }
  for (const auto& [name, live] : indexes_)
    while (live->index.FreeRetired())
      if (time_is_up()) return true;
  return false;
}

bool Indexer::IsCurrent(const LiveIndex& live) const {
  return !live.backfilling && dropped_keys_.empty() && !live.index.FirstStale(keyspace_.now_ms());
}

void Indexer::StartBackfill(LiveIndex& live) {
  live.backfilling = true;
  live.slot = 0;
  live.cursor = live.scanned = 0;
  live.scan_may_pause = live.scan_paused = false;
  live.scan_bytes = 0;
}

bool Indexer::Backfill(LiveIndex& live) {
  constexpr size_t kKeysAtOnce = 4;
  const Slice slice;
  // Slot by slot, because SCAN leaves out the hidden slots of an import.
  const uint32_t slots = keyspace_.cluster() ? store::kSlotCount : 1;
  while (live.slot < slots && !slice.IsOver()) {
    live.cursor = keyspace_.db(0).ScanSlot(static_cast<uint16_t>(live.slot), live.cursor, kKeysAtOnce,
                                           [&](store::EntryRef entry) {
                                             ++live.scanned;
                                             if (live.schema().Covers(entry.key())) Update(live, entry.key(), true);
                                           });
    if (live.cursor == 0) ++live.slot;
  }
  live.backfilling = live.slot < slots;
  return live.backfilling;
}

}  // namespace tessera::search
