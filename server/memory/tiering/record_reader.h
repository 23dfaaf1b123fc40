// Reads records for the store. The reads of one loop iteration go to a thread as one batch, which costs much less CPU
// than single reads. The thread verifies the checksums. Loop thread.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "server/memory/tiering/io_lane.h"
#include "server/memory/tiering/record_log.h"
#include "server/store/disk_value.h"

namespace tessera::tiering {

class RecordReader final : public store::ValueDisk {
 public:
  // `keep_alive` is called now and then while the loop is blocked.
  RecordReader(Reactor& reactor, const ValueFile& file, RecordLog& log, std::function<void()> keep_alive);
  ~RecordReader() override;

  void Hold(RecordId id) override { log_.Hold(id); }
  void Release(RecordId id) override { released_.push_back(id); }
  void CountEntry(RecordId id, int change) override;
  std::shared_ptr<store::RecordRead> Read(RecordId id, store::ReadPriority priority) override;
  bool ReadAhead(RecordId id) override;
  void OnUsed(store::RecordRead& read) override;
  void Await(store::RecordRead& read) override;
  bool reads_hang() const override { return wait_ms() >= kHangsAfterMs; }

  // The bytes of a record that has been read and is still in use.
  std::optional<std::string_view> BytesAtHand(RecordId id) const;
  // Frees the records without holders. No expansion of a value may exist.
  void ApplyReleases();
  // Collects the batches that have ended.
  void Poll();
  // Starts the reads that are waiting.
  void Submit();
  void Tick(int64_t ms);
  // A forked process has no threads.
  void AfterFork() { is_forked_ = true; }
  // For tests: a record that is still in memory must be waited for too.
  void set_always_waits(bool waits) { always_waits_ = waits; }

  struct Figures {
    uint64_t reads = 0, read_bytes = 0, blocking_reads = 0, errors = 0;
    uint64_t ended_reads = 0;  // also those that needed no disk
    uint64_t buffer_bytes = 0;
    uint64_t bytes_of_keys = 0;  // a record counts once for each key that has it, as it would after a restart
  };
  const Figures& figures() const { return figures_; }
  int64_t wait_ms() const;
  // Live records whose last read has failed. They are tried again in the background.
  size_t unreadable_records() const { return unreadable_.size(); }
  bool fails() const { return last_read_failed_ && !unreadable_.empty(); }

 private:
  struct SharedRead;
  struct Batch;
  struct Lane;
  using Queue = std::deque<std::weak_ptr<SharedRead>>;
  using Reads = std::list<std::shared_ptr<SharedRead>>;

  std::shared_ptr<SharedRead> Share(RecordId id, store::ReadPriority priority);
  bool CopyFromMemory(SharedRead& read);
  void Add(Batch& batch, const std::shared_ptr<SharedRead>& read);
  void StartBatch(Lane& lane, Queue& queue);
  void Finish(Batch& batch);
  void NoteFailure(SharedRead& read, const BatchReader::Place& place);
  void DropReadAhead(SharedRead& read);
  void RetryUnreadable();

  const ValueFile& file_;
  RecordLog& log_;
  const std::function<void()> keep_alive_;
  Figures figures_;
  std::vector<RecordId> released_;
  std::set<RecordId> unreadable_;
  RecordId next_retry_ = 0;
  int64_t now_ms_ = 0, next_warning_ms_ = 0;
  bool last_read_failed_ = false, is_forked_ = false, always_waits_ = false;

  boost::unordered_flat_map<RecordId, SharedRead*> reads_;
  Queue for_clients_, in_bulk_;
  Reads ahead_, retries_;
  size_t ahead_bytes_ = 0;
  std::vector<std::unique_ptr<Lane>> lanes_;
};

}  // namespace tessera::tiering
