#include "server/durability/rdb_records.h"

#include <sched.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "protocol/split_args.h"
#include "server/base/thread.h"
#include "server/memory/memory_usage.h"
#include "server/records/log.h"

namespace tessera {
namespace {

// With more keys, prefetched data would leave the L1 cache before it is used.
constexpr size_t kBatchRecords = 128;
constexpr size_t kBatchBytes = 16 << 10;
// The thread sleeps when it is this far ahead, until half of that is consumed. So it rarely has to be woken.
constexpr size_t kAheadBytes = 1 << 20;
// A thread does not speed up a smaller RDB.
constexpr uint64_t kThreadFromOffset = 1 << 20;
// Clients wait meanwhile.
constexpr std::chrono::microseconds kWaitForThread{100};

void WarnOfRepair(std::string_view key, std::string_view flaw) {
  constexpr size_t kKeyBytesShown = 128;
  log::Warning("The RDB has an inconsistent value for key {}: {}. The value is rebuilt from its elements.",
               protocol::Quoted(key.substr(0, kKeyBytesShown)), flaw);
}

}  // namespace

bool HasSecondProcessor() {
  cpu_set_t allowed;
  return sched_getaffinity(0, sizeof allowed, &allowed) != 0 || CPU_COUNT(&allowed) > 1;
}

void RdbRecords::Batch::Clear() {
  records.clear();
  texts.clear();
  texts.reserve(kBatchBytes);
  long_texts.clear();
  bytes = 0;
}

std::string_view RdbRecords::Batch::Keep(std::string_view text) {
  if (text.empty()) return {};
  bytes += text.size();
  // The reader's own stays good: this one ends the batch, and no other is filled before it was handed out.
  if (text.size() > kAheadBytes) return text;
  if (text.size() > texts.capacity() - texts.size()) return long_texts.emplace_front(text);
  return {&*texts.insert(texts.end(), text.begin(), text.end()), text.size()};
}

RdbRecords::RdbRecords(const config::Config& config, TypeList types, store::Keyspace& keyspace, Read read,
                       bool may_use_thread)
    : keyspace_(keyspace),
      may_use_thread_(may_use_thread),
      config_(config),
      values_(config_, types, keyspace.object_seed()),
      read_(std::move(read)) {}

RdbRecords::~RdbRecords() {
  if (!thread_.joinable()) return;
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_one();
  thread_.join();
}

void RdbRecords::Fill(Batch& batch) {
  using Kind = persistence::RdbRecord::Kind;
  batch.Clear();
  const uint64_t begin = offset_;
  while (batch.records.size() < kBatchRecords && std::max(batch.bytes, offset_ - begin) < kBatchBytes) {
    const persistence::RdbReader* const reader = read_(values_);
    if (reader == nullptr) {
      batch.last = true;
      break;
    }
    offset_ = reader->offset();
    LoadedRecord& record = batch.records.emplace_back(LoadedRecord{reader->record(), offset_, reader->input_offset()});
    for (std::string_view* text : {&record.name, &record.value, &record.entry.key}) *text = batch.Keep(*text);
    if (record.kind == Kind::kValue || record.kind == Kind::kValuePart) record.error = batch.Keep(values_.error());
    if (record.kind != Kind::kValue) continue;
    BuiltValue value = values_.Take();
    record.object = std::move(value.object);
    if (record.object != nullptr) batch.bytes += record.object->MemoryBytes();  // the file may have it compressed
    record.repaired = batch.Keep(value.repaired);
  }
  batch.bytes = std::max({batch.bytes, offset_ - begin, kBatchBytes});
}

bool RdbRecords::TakeBatch() {
  if (batch_.last) return false;
  if (may_use_thread_ && offset_ >= kThreadFromOffset) StartThread();
  if (!thread_.joinable())
    Fill(batch_);
  else if (!TakeFromThread())
    return false;
  next_ = 0;
  for (LoadedRecord& record : batch_.records) {
    record.key = keyspace_.Prepare(record.entry.key);
    if (!record.repaired.empty() && record.error.empty())
      WarnOfRepair(config_.hide_user_data_from_log ? "*redacted*" : std::string_view(record.entry.key),
                   record.repaired);
    if (record.kind == persistence::RdbRecord::Kind::kNoEvict && !std::exchange(warned_of_no_evict_, true))
      log::Warning(
          "The RDB has keys that BLESS protected from eviction. They are loaded without that protection: check "
          "maxmemory-policy.");
  }
  for (const LoadedRecord& record : batch_.records)
    if (record.database < static_cast<uint32_t>(keyspace_.database_count()))
      keyspace_.db(static_cast<int>(record.database)).PrefetchBucket(record.key);
  return !batch_.records.empty();
}

bool RdbRecords::TakeFromThread() {
  batch_.long_texts.clear();  // a spare batch may lie for long
  std::unique_lock lock(mutex_);
  held_bytes_ -= std::exchange(batch_.bytes, 0);
  if (held_bytes_ <= kAheadBytes / 2) changed_.notify_one();
  if (!changed_.wait_for(lock, kWaitForThread, [this] { return !filled_.empty(); })) return false;
  spare_.push_back(std::exchange(batch_, std::move(filled_.front())));
  filled_.pop_front();
  return true;
}

void RdbRecords::StartThread() {
  may_use_thread_ = false;
  batch_.bytes = 0;
  try {
    // The loop's thread frees what this one allocates, and can use that memory again only if it is of its own arena.
    thread_ = SpawnThread([this, arena = ArenaOfThisThread()] {
      AllocateFromArena(arena);
      ReadOn();
    });
  } catch (const ThreadError&) {
    // The system has no thread to give: the loop's thread reads on.
  }
}

void RdbRecords::ReadOn() {
  std::unique_lock lock(mutex_);
  for (bool last = false; !last && !stopping_;) {
    Batch batch;
    if (!spare_.empty()) {
      batch = std::move(spare_.back());
      spare_.pop_back();
    }
    lock.unlock();
    Fill(batch);
    lock.lock();
    last = batch.last;
    held_bytes_ += batch.bytes;
    filled_.push_back(std::move(batch));
    changed_.notify_one();
    if (held_bytes_ > kAheadBytes) changed_.wait(lock, [this] { return stopping_ || held_bytes_ <= kAheadBytes / 2; });
  }
}

}  // namespace tessera
