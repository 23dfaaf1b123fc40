#include "server/memory/tiering/segment_writer.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "server/records/log.h"

namespace tessera::tiering {
namespace {

// At this fill, cleaning writes about 1.2 further bytes for each new one. That grows quickly in a fuller file.
constexpr uint64_t kFillPercentMax = 75;
// Records that no key has, such as those of a running snapshot, may fill it further.
constexpr uint64_t kTemporaryFillPercentMax = 85;
constexpr size_t kVictimBytesMax = kSegmentBytes / 10 * 9;
constexpr size_t kSealedForBackgroundMax = 2, kSealedMax = 3;
constexpr uint32_t kSpareSlots = 8;
constexpr size_t kMovedBytesPerStep = 32 << 10;
constexpr int64_t kRetryWriteMs = 200, kProbeMs = 1000, kRetryDamagedMs = 10'000;

bool IsLackOfSpace(int error) { return error == ENOSPC || error == EDQUOT || error == EFBIG; }

}  // namespace

void SegmentWriter::SetMaxSize(uint64_t bytes) {
  slots_max_ =
      static_cast<uint32_t>(std::min<uint64_t>((bytes - ValueFile::OffsetOf(0)) / kSegmentBytes, kSegmentsMax / 2));
}

uint64_t SegmentWriter::capacity_bytes() const {
  return uint64_t{allowed_slots()} * kSegmentBytes * kFillPercentMax / 100;
}

SegmentWriter::Space SegmentWriter::FreeSpace(Need need) const {
  if (log_.live_bytes() >= capacity_bytes() / kFillPercentMax * kTemporaryFillPercentMax || !log_.has_ids())
    return Space::kFull;
  if (log_.sealed().size() < (need == Need::kUrgent ? kSealedMax : kSealedForBackgroundMax)) return Space::kNow;
  if (fails_ || wait_ms() >= kHangsAfterMs) return Space::kBroken;
  // Below the capacity, only damaged segments can keep cleaning from finding space.
  const bool is_stuck = now_ms_ < next_cleaning_ms_ && !writing_.is_busy() && used_slots() >= allowed_slots();
  return is_stuck ? Space::kBroken : Space::kLater;
}

bool SegmentWriter::Step() {
  writing_.Poll();
  cleaning_.Poll();
  if (victim_ && !cleaning_.is_busy()) MoveRecords(*victim_);
  for (const uint32_t slot : log_.TakeFreedSlots()) free_slots_.insert(slot);
  if (!writing_.is_busy()) StartNextWrite();
  if (!victim_) StartCleaning();
  return victim_ && !cleaning_.is_busy();
}

void SegmentWriter::Tick(int64_t ms) {
  now_ms_ += ms;
  writing_.Tick(ms);
  cleaning_.Tick(ms);
}

void SegmentWriter::WaitFor(int64_t ms) {
  IoLane& lane = writing_.is_busy() ? writing_ : cleaning_;
  if (!lane.is_busy() || !lane.WaitFor(ms)) Tick(ms);
  while (Step()) {
  }
}

void SegmentWriter::RemoveFile() {
  constexpr int64_t kWaitMs = 500;
  if (!cleaning_.WaitFor(kWaitMs)) return;
  cleaning_.Start([this] { file_.Remove(); }, [] {});
  cleaning_.WaitFor(kWaitMs);
}

// ---- writing

uint32_t SegmentWriter::TakeNewSlot() { return holes_.empty() ? slots_++ : holes_.extract(holes_.begin()).value(); }

uint32_t SegmentWriter::NeededSlots() const {
  const uint64_t segments = log_.live_bytes() / kSegmentBytes;
  if (segments == 0) return 0;
  return std::min(allowed_slots(), static_cast<uint32_t>((segments + kSealedMax) * 100 / kFillPercentMax));
}

// Other errors are left to the write. Not every file system can reserve space.
void SegmentWriter::ReserveSlot() {
  const uint32_t slot = TakeNewSlot();
  const auto reserve = [this, slot] {
    write_error_ = file_.ReserveSlot(slot);
    if (IsLackOfSpace(write_error_)) file_.PunchHole(slot);
  };
  writing_.Start(reserve, [this, slot] {
    if (IsLackOfSpace(write_error_)) return OnWriteFailed(slot);
    free_slots_.insert(slot);
  });
}

void SegmentWriter::StartNextWrite() {
  if (allocated_slots() < NeededSlots()) return ReserveSlot();
  const bool has_segment = !log_.sealed().empty() && now_ms_ >= next_write_ms_;
  if (has_segment && !free_slots_.empty()) return WriteSegment(free_slots_.extract(free_slots_.begin()).value());
  if (has_segment && allocated_slots() < allowed_slots()) return WriteSegment(TakeNewSlot());
  const bool keeps_spares = allocated_slots() <= allowed_slots() && used_slots() != 0;
  const uint32_t kept_slots = std::max(used_slots(), NeededSlots()) + (keeps_spares ? kSpareSlots : 0);
  if (allocated_slots() > kept_slots) return ReturnSpace();
  if (slots_of_full_disk_ && now_ms_ >= next_probe_ms_ && allocated_slots() < slots_max_) ProbeFullDisk();
}

void SegmentWriter::WriteSegment(uint32_t slot) {
  const RecordLog::Segment& segment = log_.segments()[log_.sealed().front()];
  const size_t bytes = segment.used_bytes;
  const auto write = [this, slot, bytes, buffer = segment.buffer.get()] {
    write_error_ = file_.WriteSlot(slot, buffer, bytes);
    if (write_error_ != 0) file_.PunchHole(slot);
  };
  writing_.Start(write, [this, slot, bytes] {
    if (write_error_ != 0) return OnWriteFailed(slot);
    if (std::exchange(fails_, false)) log::Notice("Writes to tiering-dir work again");
    written_bytes_ += bytes;
    log_.OnFirstSealedWritten(slot);
  });
}

void SegmentWriter::OnWriteFailed(uint32_t slot) {
  ++errors_;
  holes_.insert(slot);
  next_write_ms_ = now_ms_ + kRetryWriteMs;
  if (!fails_ && !slots_of_full_disk_)
    log::Warning("Cannot write to {}: {}. The values stay in memory", file_.path(), std::strerror(write_error_));
  fails_ = !IsLackOfSpace(write_error_);
  if (!fails_) slots_of_full_disk_ = allocated_slots();
}

// Only a write shows all limits, such as quotas.
void SegmentWriter::ProbeFullDisk() {
  next_probe_ms_ = now_ms_ + kProbeMs;
  const uint32_t slot = TakeNewSlot();
  const auto write = [this, slot] {
    write_error_ = file_.WriteSlot(slot, NewSegmentBuffer().get(), kSegmentBytes);
    file_.PunchHole(slot);
  };
  writing_.Start(write, [this, slot] {
    holes_.insert(slot);
    if (write_error_ != 0) return;
    slots_of_full_disk_.reset();
    log::Notice("The disk of tiering-dir has free space again");
  });
}

void SegmentWriter::ReturnSpace() {
  const uint32_t slot = free_slots_.extract(std::prev(free_slots_.end())).value();
  holes_.insert(slot);
  while (holes_.erase(slots_ - 1) != 0) --slots_;
  writing_.Start([this, slot, slots = slots_] { slot < slots ? file_.PunchHole(slot) : file_.Truncate(slots); }, [] {});
}

// ---- cleaning

std::optional<uint32_t> SegmentWriter::ChooseVictim() {
  std::optional<uint32_t> victim;
  size_t fewest_bytes = kVictimBytesMax;
  uint32_t number = 0;
  for (const RecordLog::Segment& segment : log_.segments()) {
    if (segment.slot && segment.live_bytes < fewest_bytes && segment.rests_until_ms <= now_ms_) {
      victim = number;
      fewest_bytes = segment.live_bytes;
    }
    ++number;
  }
  return victim;
}

void SegmentWriter::StartCleaning() {
  const bool lacks_slots = used_slots() >= allowed_slots();
  const bool is_half_dead = used_slots() > 2 * log_.live_bytes() / kSegmentBytes + kSpareSlots;
  // With many sealed segments, it cleans only to give the next of them a slot.
  const bool may_append =
      log_.sealed().size() <= kSealedMax || (free_slots_.empty() && lacks_slots && !writing_.is_busy());
  if (!(lacks_slots || is_half_dead) || !may_append || now_ms_ < std::max(next_cleaning_ms_, next_write_ms_)) return;
  const std::optional<uint32_t> number = ChooseVictim();
  if (!number) {
    next_cleaning_ms_ = now_ms_ + 1;
    return;
  }
  victim_ = Victim{*number};
  log_.Pin(*number);
  const RecordLog::Segment& segment = log_.segments()[*number];
  const auto read = [this, slot = segment.slot.value(), bytes = segment.used_bytes] {
    read_error_ = file_.ReadSlot(slot, victim_content_.get(), bytes);
  };
  cleaning_.Start(read, [] {});
}

void SegmentWriter::MoveRecords(Victim& victim) {
  RecordLog::Segment& segment = log_.segments()[victim.segment];
  const auto has_more = [&] {
    return read_error_ == 0 && segment.live_bytes != 0 && victim.offset < segment.used_bytes;
  };
  const size_t end = victim.offset + kMovedBytesPerStep * (1 + 4 * log_.sealed().size());
  while (has_more() && victim.offset < end)
    victim.offset = log_.Move(victim.segment, victim_content_.get(), victim.offset);
  if (has_more()) return;
  // Records that could not be read stay where they are, because the next attempt may succeed.
  if (segment.live_bytes != 0) ++errors_;
  segment.rests_until_ms = now_ms_ + kRetryDamagedMs;
  log_.Unpin(victim.segment);
  victim_.reset();
}

}  // namespace tessera::tiering
