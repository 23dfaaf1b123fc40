// Some entries of a snapshot, in a form that does not depend on the keyspace any more. Keys and short strings are
// copied. Other values share their memory with the keys.
//
// The loop fills a batch, another thread may then read it, and the loop destroys it. So reference counts need not be
// atomic, and MemoryMeter sees both the allocation and the release.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/rdb/snapshot_visitor.h"
#include "server/store/compressed_values.h"
#include "server/store/frozen_string.h"
#include "server/store/keyspace.h"

namespace tessera {

class SnapshotBatch {
 public:
  // Larger values are encoded in steps of about this size.
  static constexpr size_t kSmallValueBytesMax = 64 << 10;

  enum class Kind : uint8_t { kText, kFrozenString, kObject, kCompressed, kDerivedData, kEnd };
  struct Item {
    Kind kind = Kind::kEnd;
    int db = 0;
    persistence::EntryHeader header = {};
    std::string_view text = {};  // of kText and kDerivedData
    const store::FrozenString* frozen = nullptr;
    const store::Object* object = nullptr;
    const store::CompressedCopy* compressed = nullptr;
  };
  struct Position {
    size_t offset = 0, value = 0;
  };
  struct Bytes {
    size_t copies = 0;
    size_t values = 0;        // shared ones, and compressed ones at their original size
    size_t small_values = 0;  // shared ones, of which a change leaves nothing shared
  };

  // Keeps its bytes counted in `total`.
  SnapshotBatch(store::Keyspace& keyspace, Bytes& total) : keyspace_(keyspace), total_(total) {}
  SnapshotBatch(const SnapshotBatch&) = delete;
  ~SnapshotBatch();

  // The value must not be on disk. Returns its size.
  size_t Add(int db, const persistence::EntryHeader& header, store::EntryRef entry);
  void AddCompressed(int db, const persistence::EntryHeader& header, std::unique_ptr<store::CompressedCopy> copy,
                     size_t original_bytes);
  void AddDerivedData(std::string_view chunk) { Append(Kind::kDerivedData, 0, {}, chunk); }
  void AddEnd() { Append(Kind::kEnd, 0, {}, {}); }

  size_t count() const { return count_; }
  bool is_full() const {
    return records_.size() >= kRecordBytesMax || values_.size() >= kValuesMax || bytes_.values >= kValueBytesMax ||
           bytes_.copies >= 2 * kRecordBytesMax;
  }

  // Reads the item at `position`, and advances that. Returns false at the end.
  bool Read(Position& position, Item& item) const;

 private:
  // A batch must be worth waking a thread for, and quick to destroy.
  static constexpr size_t kRecordBytesMax = 252 << 10, kValuesMax = 1024, kValueBytesMax = 2 << 20;

  // It is followed by the key, and by the text unless it has a Value.
  struct Record {
    int64_t expiry_ms;
    size_t key_bytes, text_bytes;
    int db;
    uint32_t idle_seconds;
    uint8_t frequency;
    Kind kind;
    bool has_idle_seconds, has_frequency, has_value;
  };
  // One of these is set.
  struct Value {
    const store::HeapString* held = nullptr;
    std::unique_ptr<store::FrozenString> frozen = {};
    std::unique_ptr<store::Object> object = {};
    std::unique_ptr<store::CompressedCopy> compressed = {};
  };

  void Append(Kind kind, int db, const persistence::EntryHeader& header, std::string_view text, Value* value = nullptr);
  void Count(const Bytes& more);

  store::Keyspace& keyspace_;
  Bytes& total_;
  Bytes bytes_;
  size_t count_ = 0;
  std::string records_;
  std::vector<Value> values_;
};

}  // namespace tessera
