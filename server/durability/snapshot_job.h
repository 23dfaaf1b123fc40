// A picture of the keyspace as a byte stream, made on the loop's thread in slices while commands go on: the one source
// of RDB files, AOF bases and full synchronisations. Its consumer pushes back by not reporting bytes as consumed.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>

#include "persistence/aof/aof_sum.h"
#include "persistence/aof/aof_writer.h"
#include "persistence/rdb/rdb_writer.h"
#include "persistence/result.h"
#include "server/base/buffer_holder.h"
#include "server/durability/disk_entries.h"
#include "server/durability/key_pace.h"
#include "server/store/compressed_values.h"
#include "server/store/keyspace.h"
#include "server/store/snapshot.h"
#include "server/values/value_walk.h"

namespace tessera {

// Each item of a section other than the functions is an aux field with this prefix and the section's name. Other
// servers skip such fields.
inline constexpr std::string_view kSectionAuxPrefix = "tessera-section-";
// Each chunk of store::DerivedData is an aux field with this name, after the last key.
inline constexpr std::string_view kDerivedDataAux = "tessera-derived";

class SnapshotJob final : public store::SnapshotVisitor {
 public:
  enum class Format : uint8_t { kRdb, kCommands };
  struct Options {
    Format format = Format::kRdb;
    persistence::RdbWriterOptions rdb;
    bool idle_times = false;    // of keys, under a policy that evicts by them
    persistence::RdbInfo info;  // its views are used during construction only
    bool functions = true;
    std::function<bool(uint16_t)> slot_filter = {};
    // A slice takes a quarter of the time that others took before it. Under load the snapshot so ends before what
    // clients write meanwhile outgrows the buffer of a replica.
    SliceBudget budget = {.min_us = 10, .max_us = kSliceUs, .own_share = 1, .others_share = 4};
    bool checksums = true;     // in lines between commands
    int64_t key_delay_us = 0;  // rdb-key-save-delay, as it is at the beginning
    bool hides_keys = true;    // in the text of an error
  };
  // Gets the image in order, in pieces of about 256 KiB.
  using Sink = std::function<void(std::string chunk)>;

  SnapshotJob(store::Keyspace& keyspace, const Options& options, Sink sink);
  ~SnapshotJob() override;

  // Works for a slice of time, or until too much is unconsumed. Returns true while another call would do something
  // now; false when it waits for its consumer, tiering-dir or the time of the next key, or is complete.
  bool Step();
  // All in one go, for SAVE.
  void RunToEnd();
  // Everything was handed to the sink.
  bool complete() const { return complete_; }
  // In the format kCommands: whether the sink has got only whole commands so far. Long ones come in several pieces.
  bool between_commands() const { return between_commands_; }
  // Once complete: whether what was handed over can be read back.
  persistence::Status status() const;
  void Consumed(size_t bytes) {
    unconsumed_ -= bytes;
    consumed_ += bytes;
  }
  // Its cost beyond what every snapshot needs. `unsent_bytes` are consumed, but still in the buffer of a socket.
  BufferHolder AsBufferHolder(std::string name, std::function<void()> drop, size_t unsent_bytes = 0) const;

  uint64_t field_expiries_left_out() const { return rdb_.field_expiries_left_out(); }
  // Memory the snapshot costs: what is written and not consumed, old entries that wait. Copies of large values that
  // share what has not changed with the keyspace are not counted.
  size_t held_bytes() const { return buffer_.size() + unconsumed_ + waiting_bytes_ + on_disk_.held_bytes(); }
  size_t held_bytes_max() const { return held_bytes_max_; }
  Held held() const override { return {.copies = held_bytes(), .values = waiting_values_bytes_}; }

  uint64_t keys_done() const { return snapshot_->visited(); }
  uint64_t keys_total() const { return snapshot_->total(); }

  bool OnEntry(int db, uint16_t slot, store::EntryRef entry) override;

 private:
  // An entry that is written later, from a copy: a large value, told in slices, or one that changes meanwhile.
  struct Waiting {
    int db;
    std::string key;
    persistence::EntryHeader header;
    std::string text;                      // of a string, or
    const store::HeapString* held;         // a long string itself
    std::unique_ptr<store::Object> value;  // shares what it can with the keyspace's own
    size_t value_bytes = 0;                // of held or value
    std::unique_ptr<store::CompressedCopy> compressed = {};  // becomes text or value when it is written
  };
  void Expand(Waiting& waiting);
  void SelectDatabase(int db);
  std::unique_ptr<ValueWalk> Walk(const store::Object& value, const persistence::EntryHeader& header);
  // False when nothing waits (any more).
  bool StepWaiting();
  // False if the next value from tiering-dir has not arrived.
  bool TakeFromDisk();
  bool StepDerivedData();
  void HandOver();
  void AddSum();
  void Finish();

  store::Keyspace& keyspace_;
  Format format_;
  bool idle_times_;
  bool checksums_;
  Sink sink_;
  std::string buffer_;
  persistence::RdbWriter rdb_;
  persistence::AofCommandWriter commands_;
  persistence::AofSum sum_;  // of the commands
  persistence::SnapshotVisitor* writer_;
  int database_ = -1;
  std::vector<bool> announced_;
  KeyPace pace_;
  const SliceBudget budget_;
  size_t unconsumed_ = 0;
  uint64_t consumed_ = 0;
  size_t expanded_bytes_ = 0;  // of the compressed values that have come since the walk last advanced
  bool complete_ = false, between_commands_ = true;
  int64_t interrupted_us_ = 0;  // when the last slice ran out of time; 0 = it ended otherwise
  size_t waiting_bytes_ = 0, waiting_values_bytes_ = 0, held_bytes_max_ = 0;
  std::deque<Waiting> waiting_;  // the first one is being told while walk_ is set
  std::unique_ptr<ValueWalk> walk_;
  DiskEntries on_disk_;
  std::string read_error_;
  const bool hides_keys_;
  store::DerivedData::Chunks derived_chunks_;
  std::unique_ptr<store::Snapshot> snapshot_;
};

}  // namespace tessera
