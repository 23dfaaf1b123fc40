// The loop's half of a snapshot: it walks the keyspace, reads the values that are on disk, and queues the entries in
// batches. Its owner decides how far the walk runs ahead. The old entries of changed keys are queued at any time.
// Owned by a SnapshotJob; loop thread.
#pragma once

#include <deque>
#include <memory>
#include <string>

#include "server/durability/disk_entries.h"
#include "server/durability/key_pace.h"
#include "server/durability/snapshot_batch.h"
#include "server/durability/snapshot_options.h"
#include "server/store/snapshot.h"

namespace tessera {

class SnapshotCapture final : public store::SnapshotVisitor {
 public:
  SnapshotCapture(store::Keyspace& keyspace, const SnapshotOptions& options);

  // Captures a few entries. Returns false if it has ended, or waits for tiering-dir or for the time of the next key.
  bool Step();
  // Blocks until that wait is over.
  void Await();
  // Not empty if a value could not be read from tiering-dir. The capture has ended then.
  const std::string& error() const { return error_; }

  // A batch is closed when it is full, or by CloseBatch. It does not change any more, so another thread may read it.
  size_t closed_batches() const { return batches_.size() - (open_ != nullptr ? 1 : 0); }
  size_t entries_in_open_batch() const { return open_ != nullptr ? open_->count() : 0; }
  void CloseBatch() { open_ = nullptr; }
  const SnapshotBatch& batch(size_t index) const { return *batches_[index]; }
  void PopBatch() { batches_.pop_front(); }

  // The memory of the queued entries, without large values, which mostly stay shared with their keys.
  size_t queued_bytes() const { return bytes_.copies + bytes_.small_values + on_disk_.held_bytes(); }
  size_t bytes_on_disk() const { return on_disk_.waiting_value_bytes(); }
  // The keyspace asks this object for the memory of the whole snapshot.
  void set_output_bytes(size_t bytes) { output_bytes_ = bytes; }
  size_t held_bytes() const { return queued_bytes() + output_bytes_; }
  Held held() const override { return {.copies = held_bytes() - bytes_.small_values, .values = bytes_.values}; }
  const store::Snapshot& snapshot() const { return snapshot_; }

  bool OnEntry(int db, uint16_t slot, store::EntryRef entry) override;

 private:
  SnapshotBatch& OpenBatch();
  void CloseBatchIfFull();
  void TakeFromDisk();
  void StepAfterKeys();

  store::Keyspace& keyspace_;
  const bool idle_times_, hides_keys_;
  KeyPace pace_;
  bool has_ended_ = false;
  std::string error_;
  SnapshotBatch::Bytes bytes_;
  size_t output_bytes_ = 0;
  std::deque<std::unique_ptr<SnapshotBatch>> batches_;
  SnapshotBatch* open_ = nullptr;  // the last one, or null
  DiskEntries on_disk_;
  store::DerivedData::Chunks derived_chunks_;
  store::Snapshot snapshot_;
};

}  // namespace tessera
