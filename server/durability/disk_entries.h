// The entries of a snapshot whose values are in tiering-dir. They hold their records, so their keys may change
// meanwhile. Only the first few are being read at any time. Loop thread.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "persistence/rdb/snapshot_visitor.h"
#include "server/store/compressed_values.h"

namespace tessera {

class DiskEntries {
 public:
  struct Entry {
    int db;
    std::string key;
    persistence::EntryHeader header;  // without its key
    size_t value_bytes;
    store::DiskValue value;
    std::unique_ptr<store::CompressedCopy> copy;  // it gets its bytes in Pop
  };

  bool empty() const { return entries_.empty(); }
  // True at the limit of concurrent reads.
  bool is_full() const { return reading_ >= kReadsMax || reading_bytes_ >= kReadBytesMax; }
  size_t held_bytes() const { return held_bytes_; }
  // The size of the values whose reads have not begun.
  size_t waiting_value_bytes() const { return value_bytes_ - reading_bytes_; }
  Entry& front() { return entries_.front(); }

  void Push(int db, store::EntryRef entry, persistence::EntryHeader header) {
    header.key = {};
    entries_.push_back({db, std::string(entry.key()), header, store::CompressedValues::OriginalBytesOf(entry),
                        store::DiskValue(entry), std::make_unique<store::CompressedCopy>(entry, std::string())});
    held_bytes_ += BytesOf(entries_.back());
    value_bytes_ += entries_.back().value_bytes;
    StartReads();
  }

  // The first value must have been read.
  Entry Pop() {
    Entry entry = std::move(entries_.front());
    entries_.pop_front();
    entry.copy->set_frame(entry.value.Bytes());
    held_bytes_ -= BytesOf(entry);
    value_bytes_ -= entry.value_bytes;
    --reading_;
    reading_bytes_ -= entry.value_bytes;
    StartReads();
    return entry;
  }

 private:
  static constexpr size_t kReadsMax = 1024, kReadBytesMax = 2 << 20;

  static size_t BytesOf(const Entry& entry) {
    constexpr size_t kOfAllocations = 96;
    return sizeof entry + sizeof *entry.copy + entry.key.size() + kOfAllocations;
  }

  void StartReads() {
    for (; reading_ < entries_.size() && !is_full(); ++reading_) {
      entries_[reading_].value.StartReading(store::ReadPriority::kBulk);
      reading_bytes_ += entries_[reading_].value_bytes;
    }
  }

  std::deque<Entry> entries_;
  size_t reading_ = 0, reading_bytes_ = 0, held_bytes_ = 0, value_bytes_ = 0;
};

}  // namespace tessera
