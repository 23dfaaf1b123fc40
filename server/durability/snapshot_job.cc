#include "server/durability/snapshot_job.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "server/base/one_line.h"
#include "server/base/slice.h"
#include "server/values/module_walk.h"

namespace tessera {
namespace {

constexpr size_t kChunkBytes = 64 << 10;
constexpr size_t kUnconsumedMax = 4 << 20;
// With this much in old entries, the snapshot gets as much time as the clients that change them.
constexpr size_t kBehindBytes = 1 << 20;
constexpr SliceBudget kBudgetWhileBehind = {.min_us = 100, .max_us = 5 * kSliceUs, .own_share = 1, .others_share = 1};
constexpr size_t kEntriesPerStep = 16;
constexpr size_t kPartsPerStep = 512;
// Larger values are told in slices of about this size.
constexpr size_t kValueBytesAtOnce = 64 << 10;

size_t PartsPerStep(const store::Object& value) {
  const size_t bytes_per_part = value.MemoryBytes() / std::max<uint64_t>(value.size(), 1) + 1;
  return std::clamp<size_t>(kValueBytesAtOnce / bytes_per_part, 1, kPartsPerStep);
}

}  // namespace

SnapshotJob::SnapshotJob(store::Keyspace& keyspace, const Options& options, Sink sink)
    : keyspace_(keyspace),
      format_(options.format),
      idle_times_(options.idle_times),
      checksums_(options.checksums),
      sink_(std::move(sink)),
      rdb_(&buffer_, options.rdb),
      commands_(&buffer_),
      writer_(format_ == Format::kRdb ? static_cast<persistence::SnapshotVisitor*>(&rdb_) : &commands_),
      announced_(static_cast<size_t>(keyspace.database_count())),
      pace_(options.key_delay_us),
      budget_(options.budget),
      hides_keys_(options.hides_keys) {
  if (format_ == Format::kRdb) {
    rdb_.Header(options.info);
    for (const auto& [name, section] : keyspace.sections()) {
      for (const std::string& item : section.items()) {
        if (name != store::kFunctionsSection)
          rdb_.Aux(std::string(kSectionAuxPrefix) + name, item);
        else if (options.functions)
          rdb_.FunctionLibrary(item);
      }
    }
    if (keyspace.derived_data() != nullptr && !options.slot_filter) derived_chunks_ = keyspace.derived_data()->Save();
  }
  snapshot_ = std::make_unique<store::Snapshot>(keyspace, *this, options.slot_filter);
}

SnapshotJob::~SnapshotJob() {
  for (const Waiting& waiting : waiting_)
    if (waiting.held != nullptr) keyspace_.Release(waiting.held);
}

BufferHolder SnapshotJob::AsBufferHolder(std::string name, std::function<void()> drop, size_t unsent_bytes) const {
  const size_t usual = std::min(unconsumed_ + unsent_bytes, kUnconsumedMax + kUnconsumedMax / 4);
  return {.kind = BufferHolder::Kind::kSnapshot,
          .name = std::move(name),
          .bytes = snapshot_->held().copies + unsent_bytes - usual,
          .shared_bytes = waiting_values_bytes_,
          .disk_bytes = on_disk_.waiting_value_bytes(),
          .progress = consumed_ - std::min<uint64_t>(consumed_, unsent_bytes),
          .drop = std::move(drop)};
}

void SnapshotJob::SelectDatabase(int db) {
  if (db == database_) return;
  database_ = db;
  // The counts only help the reader to size its tables, once.
  const bool first = !announced_[static_cast<size_t>(db)];
  announced_[static_cast<size_t>(db)] = true;
  const store::Database& database = keyspace_.db(db);
  writer_->Database(static_cast<uint32_t>(db), first ? database.size() : 0, first ? database.volatile_count() : 0);
}

std::unique_ptr<ValueWalk> SnapshotJob::Walk(const store::Object& value, const persistence::EntryHeader& header) {
  if (format_ == Format::kRdb || value.type() != store::Type::kModule) return WalkValue(value, header);
  return WalkModuleValueAsCommands(static_cast<const ModuleValue&>(value), header, commands_);
}

// Values are told one after the other: while a large one is under way, whatever a change hands out waits behind it.
bool SnapshotJob::OnEntry(int db, uint16_t, store::EntryRef entry) {
  if (complete_) return false;  // it has failed
  const store::ExpansionScope scope(keyspace_);
  persistence::EntryHeader header{.key = entry.key(), .expiry_ms = entry.expiry_ms()};
  if (keyspace_.counts_uses()) header.frequency = keyspace_.Frequency(entry);
  if (idle_times_) header.idle_seconds = keyspace_.IdleSeconds(entry);
  if (entry.is_on_disk()) {
    on_disk_.Push(db, entry, header);
    return !on_disk_.is_full();
  }
  const size_t bytes = store::CompressedValues::OriginalBytesOf(entry);
  const bool large = bytes > kValueBytesAtOnce;
  // While the consumer stalls, changes must not fill its buffer with expanded values.
  if (entry.is_compressed()) expanded_bytes_ += bytes;
  const bool stays_compressed = expanded_bytes_ > store::kHeldExpansionBytesMax;
  if (walk_ == nullptr && waiting_.empty() && !large && !stays_compressed) {
    SelectDatabase(db);
    if (const store::Object* object = entry.object(); object == nullptr)
      TellEntry(entry, header, *writer_);
    else
      (void)Walk(*object, header)->Step(*writer_, SIZE_MAX);
    if (buffer_.size() >= kChunkBytes) HandOver();
    return unconsumed_ < kUnconsumedMax;
  }
  Waiting& waiting = waiting_.emplace_back(Waiting{db, std::string(entry.key()), header, {}, nullptr, nullptr});
  waiting.header.key = waiting.key;
  if (entry.is_compressed()) {
    waiting.compressed = std::make_unique<store::CompressedCopy>(entry);
    waiting_bytes_ += waiting.compressed->bytes();
  } else if (const store::Object* object = entry.object()) {
    waiting.value = object->Clone();
    waiting.value_bytes = object->MemoryBytes();
  } else if ((waiting.held = keyspace_.Hold(entry)) == nullptr) {
    store::IntScratch scratch;
    waiting.text = entry.AsString(scratch);
  } else {
    waiting.value_bytes = entry.string_length();
  }
  waiting_values_bytes_ += waiting.value_bytes;
  waiting_bytes_ += sizeof waiting + waiting.key.size() + waiting.text.size();
  held_bytes_max_ = std::max(held_bytes_max_, held_bytes());
  return false;
}

void SnapshotJob::Expand(Waiting& waiting) {
  const std::unique_ptr<store::CompressedCopy> copy = std::move(waiting.compressed);
  waiting_bytes_ -= copy->bytes();
  if (copy->is_string()) {
    waiting.text = copy->ExpandString();
    waiting_bytes_ += waiting.text.size();
  } else {
    waiting.value = copy->ExpandObject();
    waiting.value_bytes = waiting.value->MemoryBytes();
    waiting_values_bytes_ += waiting.value_bytes;
  }
}

bool SnapshotJob::TakeFromDisk() {
  constexpr size_t kKeyBytesInError = 200;
  if (on_disk_.empty() || on_disk_.front().value.is_pending()) return false;
  if (const std::string_view error = on_disk_.front().value.error(); !error.empty()) {
    const std::string key = hides_keys_ ? "*redacted*" : OneLine(on_disk_.front().key.substr(0, kKeyBytesInError));
    read_error_ = "cannot read the key '" + key + "': " + std::string(error);
    return true;
  }
  DiskEntries::Entry entry = on_disk_.Pop();
  Waiting& waiting = waiting_.emplace_back(Waiting{entry.db, std::move(entry.key), entry.header, {}, nullptr, nullptr});
  waiting.header.key = waiting.key;
  waiting.compressed = std::move(entry.copy);
  waiting_bytes_ += sizeof waiting + waiting.key.size() + waiting.compressed->bytes();
  return StepWaiting();
}

bool SnapshotJob::StepWaiting() {
  if (waiting_.empty()) return false;
  Waiting& next = waiting_.front();
  if (next.compressed != nullptr) Expand(next);
  if (next.value == nullptr) {
    SelectDatabase(next.db);
    const std::string_view text =
        next.held != nullptr ? std::string_view(next.held->data(), next.held->size) : next.text;
    if (text.size() <= kValueBytesAtOnce) {
      writer_->String(next.header, text);
    } else if (writer_->StringStep(next.header, text)) {
      if (buffer_.size() >= kChunkBytes) HandOver();
      return true;
    }
    if (next.held != nullptr) keyspace_.Release(next.held);
  } else {
    if (walk_ == nullptr) {
      SelectDatabase(next.db);
      walk_ = Walk(*next.value, next.header);
    }
    if (walk_->Step(*writer_, PartsPerStep(*next.value))) {
      if (buffer_.size() >= kChunkBytes) HandOver();
      return true;
    }
    walk_ = nullptr;
    keyspace_.Discard(std::move(next.value));
  }
  waiting_bytes_ -= sizeof next + next.key.size() + next.text.size();
  waiting_values_bytes_ -= next.value_bytes;
  waiting_.pop_front();
  if (buffer_.size() >= kChunkBytes) HandOver();
  return true;
}

bool SnapshotJob::StepDerivedData() {
  const std::string chunk = derived_chunks_ ? derived_chunks_() : std::string();
  if (chunk.empty()) return false;
  rdb_.Aux(kDerivedDataAux, chunk);
  if (buffer_.size() >= kChunkBytes) HandOver();
  return true;
}

// An RDB image ends with a checksum; commands get lines of theirs.
void SnapshotJob::AddSum() {
  sum_.Add(buffer_);
  if (!commands_.at_boundary() || sum_.length() == 0) return;
  const std::string line = sum_.Line();
  buffer_ += line;
  sum_ = persistence::AofSum(sum_.begin() + sum_.length() + line.size());
}

void SnapshotJob::HandOver() {
  if (format_ == Format::kCommands && checksums_) AddSum();
  held_bytes_max_ = std::max(held_bytes_max_, held_bytes());
  unconsumed_ += buffer_.size();
  between_commands_ = commands_.at_boundary();
  std::string chunk;
  chunk.reserve(kChunkBytes + 4096);
  chunk.swap(buffer_);
  sink_(std::move(chunk));
}

void SnapshotJob::Finish() {
  if (format_ == Format::kRdb && read_error_.empty()) rdb_.End();  // readers reject an RDB without its end
  complete_ = true;
  HandOver();
}

persistence::Status SnapshotJob::status() const {
  if (!read_error_.empty()) return persistence::Status::Invalid(read_error_);
  if (format_ != Format::kRdb || !rdb_.failed()) return {};
  return persistence::Status::Invalid(
      "a stream has 100 consecutive entries of more than 4 GiB, which the RDB format "
      "cannot hold");
}

bool SnapshotJob::Step() {
  if (complete_) return false;
  const int64_t now_us = MonotonicUs();
  const int64_t others_us = interrupted_us_ == 0 ? 0 : now_us - std::exchange(interrupted_us_, 0);
  const bool is_behind = waiting_bytes_ + on_disk_.held_bytes() > kBehindBytes;
  const Slice slice(now_us, (is_behind ? kBudgetWhileBehind : budget_).LengthUs(others_us));
  while (unconsumed_ < kUnconsumedMax) {
    if (pace_.on() && pace_.WaitUs(MonotonicUs()) > 0) {
      if (!buffer_.empty()) HandOver();
      return false;
    }
    expanded_bytes_ = 0;
    const uint64_t keys_before = keys_done();
    bool more = StepWaiting() || TakeFromDisk();
    if (!more && !on_disk_.empty() && (on_disk_.is_full() || snapshot_->done())) return false;
    more = more || snapshot_->Step(pace_.on() ? 1 : kEntriesPerStep) || !waiting_.empty() || !on_disk_.empty() ||
           StepDerivedData();
    pace_.Count(keys_done() - keys_before);
    if (!read_error_.empty() || (!more && pace_.WaitUs(MonotonicUs()) == 0)) {
      Finish();
      return false;
    }
    if (const int64_t then_us = MonotonicUs(); slice.IsOverAt(then_us)) {
      interrupted_us_ = then_us;
      return true;
    }
  }
  return false;
}

void SnapshotJob::RunToEnd() {
  while (!complete_) {
    unconsumed_ = 0;
    if (!Step() && !complete_ && !on_disk_.empty()) on_disk_.front().value.Await();
    if (const int64_t wait_us = complete_ ? 0 : pace_.WaitUs(MonotonicUs()); wait_us > 0)
      std::this_thread::sleep_for(std::chrono::microseconds(wait_us));
  }
}

}  // namespace tessera
