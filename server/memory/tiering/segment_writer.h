// Writes sealed segments to the file, and reclaims the space of dead records.
//
// Cleaning reads the emptiest segment, and appends its live records again. It needs no free space in the file, because
// the slot is free as soon as these records are in memory. A segment stays in memory until a write of it succeeds, so a
// full or failing disk loses nothing.
//
// The file reserves the slots that cleaning needs as it grows. So its records are still within the capacity when other
// files fill the volume. Loop thread.
#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "server/memory/tiering/io_lane.h"
#include "server/memory/tiering/record_log.h"
#include "server/memory/tiering/value_file.h"

namespace tessera::tiering {

class SegmentWriter {
 public:
  SegmentWriter(Reactor& reactor, const ValueFile& file, RecordLog& log)
      : file_(file), log_(log), writing_(reactor), cleaning_(reactor) {}

  void SetMaxSize(uint64_t bytes);
  // The most that the records of keys may take.
  uint64_t capacity_bytes() const;

  // Whether the log may take another value. Background work leaves a part of the buffers to commands.
  enum class Space : uint8_t { kNow, kLater, kFull, kBroken };
  enum class Need : uint8_t { kBackground, kUrgent };
  Space FreeSpace(Need need) const;

  // Returns true while there is more to do at once.
  bool Step();
  void Tick(int64_t ms);
  // Blocks the loop until some work has ended, for `ms` at most.
  void WaitFor(int64_t ms);
  // At the exit. It does not wait long for a disk that hangs.
  void RemoveFile();

  bool fails() const { return fails_; }
  int64_t wait_ms() const { return std::max(writing_.wait_ms(), cleaning_.wait_ms()); }
  uint64_t file_bytes() const { return uint64_t{allocated_slots()} * kSegmentBytes; }
  uint64_t written_bytes() const { return written_bytes_; }
  uint64_t errors() const { return errors_; }

 private:
  struct Victim {
    uint32_t segment;
    size_t offset = 0;  // of the next record to move
  };

  uint32_t allocated_slots() const { return slots_ - static_cast<uint32_t>(holes_.size()); }
  uint32_t used_slots() const { return allocated_slots() - static_cast<uint32_t>(free_slots_.size()); }
  uint32_t allowed_slots() const { return std::min(slots_max_, slots_of_full_disk_.value_or(UINT32_MAX)); }
  uint32_t NeededSlots() const;
  uint32_t TakeNewSlot();
  void ReserveSlot();
  void StartNextWrite();
  void WriteSegment(uint32_t slot);
  void OnWriteFailed(uint32_t slot);
  void ProbeFullDisk();
  void ReturnSpace();

  std::optional<uint32_t> ChooseVictim();
  void StartCleaning();
  void MoveRecords(Victim& victim);

  const ValueFile& file_;
  RecordLog& log_;
  uint32_t slots_ = 0, slots_max_ = 0;
  std::set<uint32_t> free_slots_, holes_;  // unused slots with and without blocks
  std::optional<uint32_t> slots_of_full_disk_;
  int64_t now_ms_ = 0, next_write_ms_ = 0, next_probe_ms_ = 0, next_cleaning_ms_ = 0;
  bool fails_ = false;
  uint64_t written_bytes_ = 0, errors_ = 0;
  std::optional<Victim> victim_;

  // These belong to a lane while it is busy.
  int write_error_ = 0, read_error_ = 0;
  const SegmentBuffer victim_content_ = NewSegmentBuffer();
  IoLane writing_, cleaning_;
};

}  // namespace tessera::tiering
