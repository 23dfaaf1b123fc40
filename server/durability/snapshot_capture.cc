#include "server/durability/snapshot_capture.h"

#include <chrono>
#include <thread>
#include <utility>

#include "server/base/one_line.h"

namespace tessera {

SnapshotCapture::SnapshotCapture(store::Keyspace& keyspace, const SnapshotOptions& options)
    : keyspace_(keyspace),
      idle_times_(options.idle_times),
      hides_keys_(options.hides_keys),
      pace_(options.key_delay_us),
      snapshot_(keyspace, *this, options.slot_filter) {
  if (options.format == SnapshotFormat::kRdb && keyspace.derived_data() != nullptr && !options.slot_filter)
    derived_chunks_ = keyspace.derived_data()->Save();
}

SnapshotBatch& SnapshotCapture::OpenBatch() {
  if (open_ == nullptr) open_ = batches_.emplace_back(std::make_unique<SnapshotBatch>(keyspace_, bytes_)).get();
  return *open_;
}

void SnapshotCapture::CloseBatchIfFull() {
  if (open_->is_full()) CloseBatch();
}

bool SnapshotCapture::OnEntry(int db, uint16_t /*slot*/, store::EntryRef entry) {
  if (has_ended_) return false;  // it has failed
  persistence::EntryHeader header{.key = entry.key(), .expiry_ms = entry.expiry_ms()};
  if (keyspace_.counts_uses()) header.frequency = keyspace_.Frequency(entry);
  if (idle_times_) header.idle_seconds = keyspace_.IdleSeconds(entry);
  if (entry.is_on_disk()) {
    on_disk_.Push(db, entry, header);
    return !on_disk_.is_full();
  }
  const size_t bytes = OpenBatch().Add(db, header, entry);
  CloseBatchIfFull();
  return bytes <= SnapshotBatch::kSmallValueBytesMax;
}

void SnapshotCapture::TakeFromDisk() {
  constexpr size_t kKeyBytesInError = 200;
  if (const std::string_view error = on_disk_.front().value.error(); !error.empty()) {
    const std::string key = hides_keys_ ? "*redacted*" : OneLine(on_disk_.front().key.substr(0, kKeyBytesInError));
    error_ = "cannot read the key '" + key + "': " + std::string(error);
    has_ended_ = true;
    return;
  }
  DiskEntries::Entry entry = on_disk_.Pop();
  entry.header.key = entry.key;
  OpenBatch().AddCompressed(entry.db, entry.header, std::move(entry.copy), entry.value_bytes);
  CloseBatchIfFull();
}

void SnapshotCapture::StepAfterKeys() {
  const std::string chunk = derived_chunks_ ? derived_chunks_() : std::string();
  has_ended_ = chunk.empty();
  has_ended_ ? OpenBatch().AddEnd() : OpenBatch().AddDerivedData(chunk);
  CloseBatchIfFull();
}

bool SnapshotCapture::Step() {
  constexpr size_t kEntriesPerStep = 16;
  if (has_ended_ || (pace_.on() && pace_.WaitUs(MonotonicUs()) > 0)) return false;
  if (!on_disk_.empty() && !on_disk_.front().value.is_pending()) {
    TakeFromDisk();
  } else if (!snapshot_.done() && !on_disk_.is_full()) {
    const uint64_t keys_before = snapshot_.visited();
    snapshot_.Step(pace_.on() ? 1 : kEntriesPerStep);
    pace_.Count(snapshot_.visited() - keys_before);
  } else if (on_disk_.empty()) {
    StepAfterKeys();
  } else {
    return false;
  }
  return true;
}

void SnapshotCapture::Await() {
  if (!on_disk_.empty()) on_disk_.front().value.Await();
  std::this_thread::sleep_for(std::chrono::microseconds(pace_.WaitUs(MonotonicUs())));
}

}  // namespace tessera
