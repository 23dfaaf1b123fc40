#include "server/memory/tiering/record_reader.h"

#include <malloc.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "server/records/log.h"

namespace tessera::tiering {
namespace {

using store::ReadPriority;

constexpr size_t kClientLanes = 3, kBulkLanes = 2;
constexpr size_t kBatchBytes = 256 << 10;  // and one more record
// The largest value must fit.
constexpr size_t kAheadBytesMax = 12 << 20;
constexpr int64_t kAheadMs = 1000, kWarningEveryMs = 10'000;
// The memory of a read beside its bytes, with that of its users.
constexpr size_t kReadOverheadBytes = 384;

}  // namespace

struct RecordReader::SharedRead : store::RecordRead, std::enable_shared_from_this<SharedRead> {
  SharedRead(RecordReader& owner, RecordId id) : owner(owner), id(id) {
    bytes.resize(owner.log_.Find(id).bytes);
    if (!bytes.empty()) memory_bytes += malloc_usable_size(bytes.data());
    owner.Hold(id);
    owner.reads_.emplace(id, this);
    owner.figures_.buffer_bytes += memory_bytes;
  }
  ~SharedRead() {
    owner.figures_.buffer_bytes -= memory_bytes;
    owner.reads_.erase(id);
    owner.Release(id);
  }

  RecordReader& owner;
  const RecordId id;
  size_t memory_bytes = kReadOverheadBytes;
  std::optional<ReadPriority> priority;  // of the best queue that it has entered
  Lane* lane = nullptr;                  // while it is being read
  std::optional<Reads::iterator> place_ahead;
  int64_t kept_since_ms = 0;
};

struct RecordReader::Batch {
  struct Item {
    std::shared_ptr<SharedRead> read;
    uint32_t segment;
    uint64_t seed;
    std::string_view input;  // in `buffer`
    bool is_intact = false;
  };

  explicit Batch(const ValueFile& file) : reader(file) {}
  bool is_full() const { return items.size() == BatchReader::kPlacesMax || used_bytes >= kBatchBytes; }
  // On the lane's thread.
  void Run() {
    reader.Read(places);
    for (Item& item : items) {
      const std::optional<Record> record = ParseRecord(item.input, item.seed);
      item.is_intact = record && record->id == item.read->id && record->bytes.size() == item.read->bytes.size();
      if (item.is_intact) record->bytes.copy(item.read->bytes.data(), record->bytes.size());
    }
  }

  BatchReader reader;
  const SegmentBuffer buffer = NewSegmentBuffer();
  size_t used_bytes = 0;
  std::vector<Item> items;
  std::vector<BatchReader::Place> places;  // one for each item
};

struct RecordReader::Lane {
  Lane(Reactor& reactor, const ValueFile& file) : batch(file), thread(reactor) {}
  Batch batch;
  IoLane thread;
};

RecordReader::RecordReader(Reactor& reactor, const ValueFile& file, RecordLog& log, std::function<void()> keep_alive)
    : file_(file), log_(log), keep_alive_(std::move(keep_alive)) {
  while (lanes_.size() < kClientLanes + kBulkLanes) lanes_.push_back(std::make_unique<Lane>(reactor, file));
}

RecordReader::~RecordReader() = default;

void RecordReader::CountEntry(RecordId id, int change) {
  figures_.bytes_of_keys += static_cast<uint64_t>(change) * SpaceFor(log_.Find(id).bytes);
  change > 0 ? Hold(id) : Release(id);
}

std::shared_ptr<store::RecordRead> RecordReader::Read(RecordId id, ReadPriority priority) {
  return Share(id, priority);
}

std::shared_ptr<RecordReader::SharedRead> RecordReader::Share(RecordId id, ReadPriority priority) {
  const auto known = reads_.find(id);
  auto read = known != reads_.end() ? known->second->shared_from_this() : std::make_shared<SharedRead>(*this, id);
  if (!read->is_pending || read->lane != nullptr || (!always_waits_ && CopyFromMemory(*read))) return read;
  if (read->priority != priority && read->priority != ReadPriority::kClient) {
    read->priority = priority;
    (priority == ReadPriority::kClient ? for_clients_ : in_bulk_).push_back(read);
  }
  return read;
}

bool RecordReader::CopyFromMemory(SharedRead& read) {
  const RecordLog::Location location = log_.Find(read.id);
  const char* buffer = log_.segments()[location.segment].buffer.get();
  if (buffer == nullptr) return false;
  std::copy_n(buffer + location.offset + kRecordHeaderBytes, location.bytes, read.bytes.data());
  read.is_pending = false;
  ++figures_.ended_reads;
  unreadable_.erase(read.id);
  return true;
}

bool RecordReader::ReadAhead(RecordId id) {
  if (ahead_bytes_ >= kAheadBytesMax && !reads_.contains(id)) return false;
  const std::shared_ptr<SharedRead> read = Share(id, ReadPriority::kClient);
  if (!read->place_ahead) {
    read->kept_since_ms = now_ms_;
    ahead_bytes_ += read->memory_bytes;
    read->place_ahead = ahead_.insert(ahead_.end(), read);
  }
  return !read->is_pending;
}

void RecordReader::OnUsed(store::RecordRead& read) { DropReadAhead(static_cast<SharedRead&>(read)); }

void RecordReader::DropReadAhead(SharedRead& read) {
  const std::optional<Reads::iterator> place = std::exchange(read.place_ahead, std::nullopt);
  if (!place) return;
  ahead_bytes_ -= read.memory_bytes;
  ahead_.erase(*place);
}

std::optional<std::string_view> RecordReader::BytesAtHand(RecordId id) const {
  const auto known = reads_.find(id);
  if (known == reads_.end() || known->second->is_pending || !known->second->error.empty()) return std::nullopt;
  return std::string_view(known->second->bytes.data(), known->second->bytes.size());
}

void RecordReader::Await(store::RecordRead& record_read) {
  constexpr int64_t kWaitMs = 20;
  auto& read = static_cast<SharedRead&>(record_read);
  ++figures_.blocking_reads;
  if (is_forked_) {
    if (CopyFromMemory(read)) return;
    Batch batch(file_);
    Add(batch, read.shared_from_this());
    batch.Run();
    return Finish(batch);
  }
  for_clients_.push_front(read.shared_from_this());
  for (Submit(); read.is_pending && !reads_hang(); Submit()) {
    Lane& awaited = read.lane != nullptr ? *read.lane : *lanes_.front();
    if (!awaited.thread.WaitFor(kWaitMs)) awaited.thread.Tick(kWaitMs);
    for (const auto& lane : lanes_) lane->thread.Poll();
    keep_alive_();
  }
}

void RecordReader::ApplyReleases() {
  for (const RecordId id : released_)
    if (log_.Release(id)) unreadable_.erase(id);
  released_.clear();
}

// ---- batches

void RecordReader::Submit() {
  for (size_t i = 0; i < lanes_.size(); ++i) {
    Queue& queue = i < kClientLanes ? for_clients_ : in_bulk_;
    if (!queue.empty() && !lanes_[i]->thread.is_busy()) StartBatch(*lanes_[i], queue);
  }
}

void RecordReader::StartBatch(Lane& lane, Queue& queue) {
  Batch& batch = lane.batch;
  for (; !queue.empty() && !batch.is_full(); queue.pop_front()) {
    const std::shared_ptr<SharedRead> read = queue.front().lock();
    if (read == nullptr || !read->is_pending || read->lane != nullptr || CopyFromMemory(*read)) continue;
    read->lane = &lane;
    Add(batch, read);
  }
  if (!batch.items.empty()) lane.thread.Start([&batch] { batch.Run(); }, [this, &batch] { Finish(batch); });
}

void RecordReader::Add(Batch& batch, const std::shared_ptr<SharedRead>& read) {
  const RecordLog::Location location = log_.Find(read->id);
  const RecordLog::Segment& segment = log_.segments()[location.segment];
  const size_t alignment = file_.alignment(), skipped = location.offset % alignment;
  const size_t record_bytes = kRecordHeaderBytes + location.bytes;
  const size_t bytes = (skipped + record_bytes + alignment - 1) / alignment * alignment;
  char* destination = batch.buffer.get() + batch.used_bytes;
  batch.used_bytes += bytes;
  batch.places.push_back({ValueFile::OffsetOf(segment.slot.value()) + location.offset - skipped, {destination, bytes}});
  batch.items.push_back({read, location.segment, segment.seed, {destination + skipped, record_bytes}});
  log_.Pin(location.segment);  // cleaning may move the record meanwhile
}

void RecordReader::Finish(Batch& batch) {
  for (size_t i = 0; i < batch.items.size(); ++i) {
    SharedRead& read = *batch.items[i].read;
    read.is_pending = false;
    read.lane = nullptr;
    read.kept_since_ms = now_ms_;
    last_read_failed_ = batch.places[i].error != 0;
    if (batch.items[i].is_intact && !last_read_failed_) {
      unreadable_.erase(read.id);
    } else {
      NoteFailure(read, batch.places[i]);
    }
    log_.Unpin(batch.items[i].segment);
  }
  figures_.reads += batch.items.size();
  figures_.ended_reads += batch.items.size();
  figures_.read_bytes += std::exchange(batch.used_bytes, 0);
  batch.items.clear();
  batch.places.clear();
}

void RecordReader::NoteFailure(SharedRead& read, const BatchReader::Place& place) {
  constexpr size_t kUnreadableMax = 10'000;
  read.error = place.error != 0 ? store::kValueDiskFailsError : store::kDamagedValueError;
  if (unreadable_.contains(read.id)) return;
  if (unreadable_.size() < kUnreadableMax) unreadable_.insert(read.id);
  ++figures_.errors;
  if (now_ms_ < next_warning_ms_) return;
  next_warning_ms_ = now_ms_ + kWarningEveryMs;
  log::Warning("Cannot read a value at offset {} of {}: {}", place.offset, file_.path(),
               place.error != 0 ? std::strerror(place.error) : "the checksum is wrong");
}

void RecordReader::Poll() {
  for (const auto& lane : lanes_) lane->thread.Poll();
  // Results that nobody uses must not keep others from being read ahead.
  const auto is_done = [this](const SharedRead& read) {
    return !read.is_pending && now_ms_ - read.kept_since_ms > (ahead_bytes_ < kAheadBytesMax ? kAheadMs : 0);
  };
  while (!ahead_.empty() && is_done(*ahead_.front())) DropReadAhead(*ahead_.front());
  if (!retries_.empty() && !retries_.back()->is_pending) retries_.clear();
}

void RecordReader::Tick(int64_t ms) {
  now_ms_ += ms;
  for (const auto& lane : lanes_) lane->thread.Tick(ms);
  if (retries_.empty()) RetryUnreadable();
  if (reads_.empty()) reads_.rehash(0);
  released_.shrink_to_fit();
  if (!reads_hang()) return;
  for (Queue* queue : {&for_clients_, &in_bulk_})
    std::erase_if(*queue, [](const auto& read) { return read.expired(); });
}

void RecordReader::RetryUnreadable() {
  constexpr size_t kRetriedBytesMax = 1 << 20;
  for (size_t bytes = 0; bytes < kRetriedBytesMax; bytes += retries_.back()->memory_bytes) {
    const auto next = unreadable_.lower_bound(std::exchange(next_retry_, 0));
    if (next == unreadable_.end()) return;
    next_retry_ = *next + 1;
    retries_.push_back(Share(*next, ReadPriority::kBulk));
  }
}

int64_t RecordReader::wait_ms() const {
  int64_t longest_ms = 0;
  for (const auto& lane : lanes_) longest_ms = std::max(longest_ms, lane->thread.wait_ms());
  return longest_ms;
}

}  // namespace tessera::tiering
