#include "server/memory/tiering/tiering.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <utility>
#include <vector>

#include "server/base/random.h"
#include "server/base/slice.h"
#include "server/config/config.h"
#include "server/memory/tiering/capacity.h"
#include "server/memory/tiering/record_reader.h"
#include "server/memory/tiering/residents.h"
#include "server/memory/tiering/segment_writer.h"
#include "server/memory/tiering/volume.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/store/compressed_values.h"
#include "server/store/hash.h"

namespace tessera::tiering {
namespace {

using store::CompressedValues;
using store::EntryRef;
using Need = SegmentWriter::Need;
using Space = SegmentWriter::Space;

constexpr uint64_t kFileBytesMin = 16 << 20;
constexpr int kTieringTickMs = 100;
constexpr SliceBudget kSpillBudget = {.min_us = 30, .max_us = kSliceUs, .own_share = 1, .others_share = 1};
constexpr size_t kReturnsPerCommandMax = 1024;
constexpr int64_t kRecentWriteMs = 200;
constexpr std::string_view kInMemoryWarning = "tiering-dir is on a file system in memory, so it saves no memory";

size_t ShardsFor(const config::Config& config) {
  constexpr size_t kMemoryPerShard = 512 << 10, kWithoutMaxmemory = 1024;
  if (config.tiering_stress) return 1;
  return config.maxmemory == 0 ? kWithoutMaxmemory
                               : std::clamp<size_t>(config.maxmemory / kMemoryPerShard, 32, 1 << 16);
}

class FileTiering final : public Tiering, private store::ChangeObserver, private store::FormListener {
 public:
  FileTiering(EventLoop& loop, const config::Config& config, store::Keyspace& keyspace, Server server,
              std::unique_ptr<ValueFile> file);
  ~FileTiering() override;

  bool Relieve(size_t excess) override;
  Writes writes() const override;
  void AwaitWrites() override;
  std::string_view Pin(int db, std::string_view key) override;
  void UnpinUnlocked() override;
  uint64_t spillable_bytes() const override;
  size_t transient_bytes() const override { return reader_.figures().buffer_bytes + pinned_bytes_; }
  uint64_t progress() const override { return reader_.figures().ended_reads + writer_.written_bytes(); }
  Figures figures() const override;
  std::string_view warning() const override { return is_in_memory_ ? kInMemoryWarning : ""; }
  void AfterFork() override;
  void RemoveFile() override { writer_.RemoveFile(); }

 private:
  // Why spilling has stopped.
  enum class Stop : uint8_t { kEnough, kNoValues, kDiskIsFull, kDiskIsBehind, kDiskIsBroken };

  uint64_t MaxSize() const;
  uint64_t Limit() const;
  // Spilling keeps this much free below the limit, and a command may exceed the limit by as much.
  uint64_t Margin() const { return std::min<uint64_t>(Limit() / 32, 8 << 20); }
  size_t ExcessOver(uint64_t bytes) const;
  uint64_t HotBytes() const;
  uint64_t KeptBytes(bool is_over_limit) const;
  uint64_t bytes_of_keys() const { return reader_.figures().bytes_of_keys; }
  bool IsFull() const;
  Space FreeSpace(Need need) const;
  EntryRef EntryOf(const Residents::Key& key) const { return keyspace_.db(key.db).PeekByHash(key.slot, key.hash); }
  bool IsCandidate(EntryRef entry) const;
  uint32_t ChecksumOf(std::string_view bytes) const;

  bool Step();
  bool Sweep();
  bool SpillInBackground();
  Stop SpillSome(size_t goal, Need need, const Slice& slice, uint64_t kept_bytes = 0);
  void WaitForWriter();
  void SpillInCommand();
  bool Spill(const Residents::Victim& victim, EntryRef entry, bool may_write);
  void Return(int db, const store::KeyRef& key, EntryRef entry);
  void ReturnUsedValues();

  void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) override;
  void OnFlush(int /*db*/) override {
    unswept_shards_ = residents_.shards();
    full_for_ms_ = 0;
  }
  void OnDropSlot(int /*db*/, uint16_t /*slot*/) override { unswept_shards_ = residents_.shards(); }
  void OnSwap(int first, int second) override { residents_.SwapDatabases(first, second); }
  void OnUse(int db, uint64_t hash, EntryRef entry) override;
  void OnExpandedForWrite(int db, std::string_view key) override;
  void OnCommandEnd() override;
  bool MayExpandInBackground() const override { return writes() == Writes::kRun; }

  const config::Config& config_;
  store::Keyspace& keyspace_;
  const Server server_;
  const std::unique_ptr<ValueFile> file_;
  const uint64_t default_max_size_ =
      DefaultFileBytes(config_.tiering_dir, std::array{config_.dbfilename, config_.appenddirname});
  const bool is_in_memory_ = IsVolumeInMemory(config_.tiering_dir);
  RecordLog log_{RandomSeed()};
  RecordReader reader_;
  SegmentWriter writer_;
  Residents residents_;
  CompressedValues& values_;

  std::vector<Residents::Key> used_;  // values on disk that the running command has used
  CompressedValues::DiskForm form_;
  size_t excess_left_ = 0;  // by the last Relieve
  size_t unswept_shards_ = 0, next_swept_shard_ = 0;
  int64_t step_ended_us_ = 0;
  int64_t full_for_ms_ = 0;
  int64_t since_write_ms_ = kRecentWriteMs;
  std::map<Residents::Key, size_t> pinned_;  // with the size of each value
  size_t pinned_bytes_ = 0;
  uint64_t stored_bytes_ = 0, stored_when_sealed_ = 0, progress_seen_ = 0;
  bool has_grown_ = false;  // in the running command
  bool is_forked_ = false;
};

FileTiering::FileTiering(EventLoop& loop, const config::Config& config, store::Keyspace& keyspace, Server server,
                         std::unique_ptr<ValueFile> file)
    : config_(config),
      keyspace_(keyspace),
      server_(std::move(server)),
      file_(std::move(file)),
      reader_(loop, *file_, log_, server_.keep_alive),
      writer_(loop, *file_, log_),
      residents_(reader_, keyspace.database_count(), ShardsFor(config)),
      values_(keyspace.AddFormListener(*this)) {
  values_.set_disk(&reader_);
  keyspace.AddObserver(this);
  reader_.set_always_waits(config.tiering_stress);
  writer_.SetMaxSize(MaxSize());
  loop.AddBackgroundWork([this] { return Step(); });
  // Work that runs after Step may have requested reads.
  loop.AtEndOfTurn([this, &loop] {
    reader_.Submit();
    if (progress() != progress_seen_) loop.Post([] {});
  });
  loop.Every(kTieringTickMs, [this] {
    writer_.SetMaxSize(MaxSize());
    writer_.Tick(kTieringTickMs);
    reader_.Tick(kTieringTickMs);
    UnpinUnlocked();
    since_write_ms_ += kTieringTickMs;
    full_for_ms_ = IsFull() ? full_for_ms_ + kTieringTickMs : 0;
  });
  log::Notice("Cold values go to {}, which may grow to {} MB", file_->path(), MaxSize() >> 20);
  if (is_in_memory_) log::Warning("{}", warning());
  if (!file_->is_direct())
    log::Warning("The file system of tiering-dir has no O_DIRECT, so the file uses the page cache");
}

FileTiering::~FileTiering() {
  values_.set_disk(nullptr);
  keyspace_.RemoveObserver(this);
  keyspace_.RemoveFormListener(*this);
}

void FileTiering::AfterFork() {
  is_forked_ = true;
  file_->ReopenForReading();
  reader_.AfterFork();
}

// ---- limits

uint64_t FileTiering::MaxSize() const {
  return std::max(kFileBytesMin, config_.tiering_max_size != 0 ? config_.tiering_max_size : default_max_size_);
}

uint64_t FileTiering::Limit() const {
  const uint64_t limit = server_.memory_limit();
  if (config_.maxmemory != 0) return limit;
  const uint64_t automatic = config_.memory_limit / 100 * config::kMaxmemoryAutoPercent;
  return limit != 0 ? std::min(limit, automatic) : automatic;
}

size_t FileTiering::ExcessOver(uint64_t bytes) const {
  const size_t used = server_.used_memory();
  return used - std::min<uint64_t>(used, bytes);
}

// A node that cannot evict gives all memory to its keys, because slow replies are better than refused writes.
uint64_t FileTiering::HotBytes() const {
  if (config_.maxmemory_policy == config::MaxmemoryPolicy::kNoEviction || config_.tiering_stress) return 0;
  bool can_evict = !config::EvictsOnlyVolatile(config_.maxmemory_policy);
  for (int db = 0; !can_evict && db < keyspace_.database_count(); ++db)
    can_evict = keyspace_.db(db).volatile_count() != 0;
  return can_evict && config_.maxmemory != 0 ? Capacity::HotBytesOf(Limit()) : 0;
}

// The values that spilling leaves in memory. Above the limit that causes evictions, which reads alone must not do.
uint64_t FileTiering::KeptBytes(bool is_over_limit) const {
  const bool evicts = !server_.is_loading() && !server_.is_replica() && !config_.import_mode;
  return !is_over_limit || (evicts && since_write_ms_ < kRecentWriteMs) ? HotBytes() : 0;
}

bool FileTiering::IsFull() const {
  return bytes_of_keys() >= writer_.capacity_bytes() || writer_.FreeSpace(Need::kUrgent) == Space::kFull;
}

// A snapshot or a flush soon frees the records that it holds, so writes wait for that.
Space FileTiering::FreeSpace(Need need) const {
  if (!IsFull()) return writer_.FreeSpace(need);
  const bool is_temporary = bytes_of_keys() < writer_.capacity_bytes() || keyspace_.doomed_keys() != 0;
  return is_temporary && full_for_ms_ < kHangsAfterMs ? Space::kLater : Space::kFull;
}

uint64_t FileTiering::spillable_bytes() const {
  const uint64_t capacity = writer_.capacity_bytes();
  return std::min(residents_.bytes(), capacity - std::min(capacity, bytes_of_keys()));
}

Tiering::Writes FileTiering::writes() const {
  const Space space = FreeSpace(Need::kUrgent);
  if (space == Space::kNow || space == Space::kFull || ExcessOver(Limit()) == 0) return Writes::kRun;
  return space == Space::kLater ? Writes::kWait : Writes::kFail;
}

// ---- to the disk

bool FileTiering::IsCandidate(EntryRef entry) const {
  if (!entry || entry.is_on_disk() || !CompressedValues::HasFlatForm(entry)) return false;
  const size_t bytes = CompressedValues::OriginalBytesOf(entry);
  return (bytes >= kValueBytesMin || config_.tiering_stress) && bytes <= kValueBytesMax;
}

uint32_t FileTiering::ChecksumOf(std::string_view bytes) const {
  return static_cast<uint32_t>(store::HashKey(bytes, keyspace_.hash_seed()));
}

// Returns false if the value would have to be written, and may not.
bool FileTiering::Spill(const Residents::Victim& victim, EntryRef entry, bool may_write) {
  if (!may_write && victim.kept.id == kNoRecord) return false;
  values_.EncodeForDisk(entry, config_.value_compression, form_);
  const auto add = [this](RecordId id) { form_.payload.append(reinterpret_cast<const char*>(&id), sizeof id); };
  // Even an unchanged value may have another encoding or dictionary by now.
  if (victim.kept.id != kNoRecord && victim.kept.checksum == ChecksumOf(form_.bytes)) {
    add(victim.kept.id);
  } else {
    if (!may_write) return false;
    for (size_t offset = 0; offset == 0 || offset < form_.bytes.size(); offset += kRecordBytesMax) {
      const RecordId id = log_.Append(form_.bytes.substr(offset, kRecordBytesMax));
      add(id);
      reader_.Release(id);  // the entry holds it before this takes effect
    }
    stored_bytes_ += form_.bytes.size();
    full_for_ms_ = 0;
  }
  keyspace_.db(victim.key.db).Compress({entry.key(), victim.key.hash, victim.key.slot}, entry, form_.payload);
  residents_.OnSpilled(victim.key);
  if (form_.flat.text.capacity() > kRecordBytesMax) std::string().swap(form_.flat.text);
  return true;
}

FileTiering::Stop FileTiering::SpillSome(size_t goal, Need need, const Slice& slice, uint64_t kept_bytes) {
  constexpr int kValuesPerClockReading = 4;
  const auto data = [this] { return keyspace_.entry_bytes() + keyspace_.heap_bytes(); };
  const size_t before = data();
  for (int values = 1;; ++values) {
    if (is_forked_ || residents_.bytes() < kept_bytes) return Stop::kNoValues;
    const std::optional<Residents::Victim> victim = residents_.NextVictim();
    if (!victim) return Stop::kNoValues;
    const EntryRef entry = EntryOf(victim->key);
    const Space space = FreeSpace(need);
    if (!IsCandidate(entry)) {
      residents_.Remove(victim->key);
    } else if (!Spill(*victim, entry, space == Space::kNow)) {
      return space == Space::kFull    ? Stop::kDiskIsFull
             : space == Space::kLater ? Stop::kDiskIsBehind
                                      : Stop::kDiskIsBroken;
    }
    const size_t freed = before - std::min(before, data());
    if (freed >= goal || (values % kValuesPerClockReading == 0 && slice.IsOver())) return Stop::kEnough;
  }
}

bool FileTiering::Relieve(size_t excess) {
  const size_t goal = excess - std::min(excess, excess_left_), before = server_.used_memory();
  const Stop stop = SpillSome(goal, Need::kUrgent, Slice(), KeptBytes(/*is_over_limit=*/true));
  excess_left_ = excess - std::min(excess, before - std::min(before, server_.used_memory()));
  return stop != Stop::kNoValues && stop != Stop::kDiskIsFull;
}

// A load, a script or a transaction cannot pause, so it waits for the disk here.
void FileTiering::SpillInCommand() {
  const size_t excess = ExcessOver(server_.is_loading() ? Limit() - Margin() : Limit() + Margin());
  // After maxmemory was lowered, the background does the bulk of the work.
  const size_t goal = excess - std::min(excess, excess_left_);
  if (goal == 0) return;
  while (SpillSome(goal, Need::kUrgent, Slice()) == Stop::kDiskIsBehind && server_.cannot_pause()) WaitForWriter();
}

void FileTiering::AwaitWrites() {
  while (writes() == Writes::kWait) WaitForWriter();
}

void FileTiering::WaitForWriter() {
  constexpr int64_t kWaitMs = 20;
  if (IsFull() && !keyspace_.FreeStep() && !Sweep()) full_for_ms_ += kWaitMs;
  reader_.ApplyReleases();
  writer_.WaitFor(kWaitMs);
  server_.keep_alive();
}

bool FileTiering::SpillInBackground() {
  const size_t excess = config_.tiering_stress ? SIZE_MAX : ExcessOver(Limit() - Margin());
  excess_left_ = std::min(excess_left_, excess - std::min(excess, Margin()));
  const int64_t last_end_us = std::exchange(step_ended_us_, 0);
  if (excess == 0) return false;
  const int64_t begin_us = MonotonicUs();
  const Slice slice(begin_us, kSpillBudget.LengthUs(last_end_us == 0 ? 0 : begin_us - last_end_us));
  const uint64_t kept_bytes = KeptBytes(excess > Margin());
  if (SpillSome(excess, Need::kBackground, slice, kept_bytes) != Stop::kEnough || !slice.IsOver()) return false;
  step_ended_us_ = MonotonicUs();
  return true;
}

// ---- back to the memory

void FileTiering::Return(int db, const store::KeyRef& key, EntryRef entry) {
  const CompressedValues::Payload payload(entry);
  const size_t bytes = payload.original_bytes;
  // A nearly full disk releases the record, so that another value can spill.
  const bool has_space = log_.live_bytes() + residents_.bytes() < writer_.capacity_bytes();
  Residents::KeptRecord kept;
  if (has_space && payload.frame.size() == sizeof(RecordId))
    store::ForEachRecord(payload.frame, [&](RecordId id) {
      if (const auto record = reader_.BytesAtHand(id)) kept = {id, ChecksumOf(*record)};
    });
  if (!keyspace_.db(db).Expand(key, entry)) return;
  if (kept.id != kNoRecord) reader_.Hold(kept.id);
  residents_.Put({db, key.slot(), key.hash()}, bytes, kept);
}

void FileTiering::ReturnUsedValues() {
  for (const Residents::Key& key : used_) {
    const EntryRef entry = EntryOf(key);
    if (!entry || !entry.is_on_disk()) continue;
    const CompressedValues::Payload payload(entry);
    bool is_at_hand = true;
    store::ForEachRecord(payload.frame, [&](RecordId id) { is_at_hand &= reader_.BytesAtHand(id).has_value(); });
    // A read must not cause evictions or refused writes, so another value must be able to spill.
    const bool can_exchange = bytes_of_keys() < writer_.capacity_bytes() + payload.original_bytes &&
                              FreeSpace(Need::kUrgent) != Space::kBroken && ExcessOver(Limit() + Margin()) == 0;
    if (is_at_hand && (can_exchange || ExcessOver(Limit() - Margin()) == 0))
      Return(key.db, {entry.key(), key.hash, key.slot}, entry);
  }
  used_.clear();
}

std::string_view FileTiering::Pin(int db, std::string_view key) {
  const store::KeyRef prepared = keyspace_.Prepare(key);
  EntryRef entry = keyspace_.db(db).Peek(prepared);
  const store::ExpansionScope scope(keyspace_);
  if (const std::string_view error = store::ReadFromDisk(entry); !error.empty()) return error;
  if (entry && entry.is_on_disk()) entry = keyspace_.db(db).Expand(prepared, entry);
  if (!IsCandidate(entry)) return {};
  const Residents::Key pinned = {db, prepared.slot(), prepared.hash()};
  residents_.Remove(pinned);
  if (pinned_.emplace(pinned, entry.MemoryBytes()).second) pinned_bytes_ += entry.MemoryBytes();
  return {};
}

void FileTiering::UnpinUnlocked() {
  std::erase_if(pinned_, [this](const auto& pinned) {
    const auto& [key, bytes] = pinned;
    if (keyspace_.IsLocked(key.db, key.slot)) return false;
    residents_.Put(key, bytes, {});
    pinned_bytes_ -= bytes;
    return true;
  });
}

// ---- commands

void FileTiering::OnUse(int db, uint64_t hash, EntryRef entry) {
  if (!entry.is_on_disk()) return residents_.Use({.db = db, .hash = hash});
  if (used_.size() < kReturnsPerCommandMax) used_.push_back({db, keyspace_.Prepare(entry.key()).slot(), hash});
}

void FileTiering::OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) {
  if (kind == store::ChangeKind::kExpiry) return;
  has_grown_ = true;
  const store::KeyRef prepared = keyspace_.Prepare(key, slot);
  const EntryRef entry = keyspace_.db(db).Peek(prepared);
  if (entry && kind != store::ChangeKind::kForm) since_write_ms_ = 0;
  if (const auto pinned = pinned_.extract({db, slot, prepared.hash()})) pinned_bytes_ -= pinned.mapped();
  if (!IsCandidate(entry)) return residents_.Remove({db, slot, prepared.hash()});
  residents_.Put({db, slot, prepared.hash()}, CompressedValues::OriginalBytesOf(entry), {});
}

// The command may turn out to change nothing.
void FileTiering::OnExpandedForWrite(int db, std::string_view key) {
  has_grown_ = true;
  const store::KeyRef prepared = keyspace_.Prepare(key);
  const size_t bytes = CompressedValues::OriginalBytesOf(keyspace_.db(db).Peek(prepared));
  residents_.Put({db, prepared.slot(), prepared.hash()}, bytes, {});
}

void FileTiering::OnCommandEnd() {
  if (!used_.empty()) ReturnUsedValues();
  values_.DropExpansions();
  reader_.ApplyReleases();
  if (config_.tiering_stress) SpillSome(SIZE_MAX, Need::kUrgent, Slice());
  if (std::exchange(has_grown_, false)) SpillInCommand();
}

// ---- between requests

// Removes the residents of flushed keys, and the kept records of a full disk. Returns false if there are none.
bool FileTiering::Sweep() {
  const bool lacks_space = residents_.keeps_records() && log_.live_bytes() >= writer_.capacity_bytes();
  if (!lacks_space && unswept_shards_ == 0) return false;
  const size_t shard = next_swept_shard_++ % residents_.shards();
  if (lacks_space) residents_.ReleaseKeptRecords(shard);
  if (unswept_shards_ == 0) return true;
  --unswept_shards_;
  residents_.RemoveMissing(shard, [this](const Residents::Key& key) { return static_cast<bool>(EntryOf(key)); });
  return true;
}

bool FileTiering::Step() {
  OnCommandEnd();
  reader_.Poll();
  reader_.Submit();
  const bool more_to_spill = SpillInBackground();
  const bool more_to_sweep = Sweep();
  if (config_.tiering_stress && log_.sealed().empty() &&
      std::exchange(stored_when_sealed_, stored_bytes_) != stored_bytes_)
    log_.Seal();
  const bool more_to_clean = writer_.Step();
  // The next iteration checks the waiting requests and snapshots.
  const bool has_progressed = std::exchange(progress_seen_, progress()) != progress();
  return more_to_spill || more_to_clean || more_to_sweep || has_progressed;
}

Tiering::Figures FileTiering::figures() const {
  const RecordReader::Figures& reads = reader_.figures();
  const uint64_t capacity = writer_.capacity_bytes();
  Status status = bytes_of_keys() >= capacity - capacity / 100 ? Status::kFull : Status::kOk;
  if (reader_.fails() || writer_.fails() || FreeSpace(Need::kUrgent) == Space::kBroken) status = Status::kFailing;
  if (std::max(reader_.wait_ms(), writer_.wait_ms()) >= kHangsAfterMs) status = Status::kHanging;
  return {.status = status,
          .values = values_.on_disk().values,
          .value_bytes = bytes_of_keys(),
          .capacity_bytes = capacity,
          .file_bytes = writer_.file_bytes(),
          .buffer_bytes = reads.buffer_bytes + log_.sealed().size() * kSegmentBytes,
          .damaged_records = reader_.unreadable_records(),
          .resident_bytes = residents_.bytes(),
          .reads = reads.reads,
          .blocking_reads = reads.blocking_reads,
          .read_bytes = reads.read_bytes,
          .fetched_values = values_.on_disk().expansions,
          .stored_bytes = stored_bytes_,
          .written_bytes = writer_.written_bytes(),
          .errors = reads.errors + writer_.errors(),
          .hot_bytes = HotBytes(),
          .writes_fail = writer_.fails() || writer_.wait_ms() >= kHangsAfterMs};
}

}  // namespace
}  // namespace tessera::tiering

namespace tessera {

Error Tiering::Start(EventLoop& loop, const config::Config& config, store::Keyspace& keyspace, Server server,
                     std::unique_ptr<Tiering>& started) {
  if (keyspace.database_count() > tiering::Residents::kDatabasesMax)
    return fmt::format("tiering-dir allows at most {} databases", tiering::Residents::kDatabasesMax);
  auto file = std::make_unique<tiering::ValueFile>();
  if (const Error error = file->Create(config.tiering_dir))
    return fmt::format("Cannot create a file in tiering-dir {}: {}", config.tiering_dir, error.text());
  started = std::make_unique<tiering::FileTiering>(loop, config, keyspace, std::move(server), std::move(file));
  return {};
}

}  // namespace tessera
