// Keeps the indexes in step with the keys of database 0.
//
// A write only queues its key at the indexes that cover it. Each loop iteration then has one slice for the queued keys
// and the expired documents, for which queries wait. It has another for upkeep: scans of the existing keys, graphs,
// and freeing removed documents. Loop thread.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string_view>

#include "server/search/indexes/live_index.h"
#include "server/search/indexes/prefix_table.h"
#include "server/search/indexes/writer_throttle.h"
#include "server/store/keyspace.h"

namespace tessera {
struct Services;
}

namespace tessera::search {

class Indexer final : private store::ChangeObserver {
 public:
  // `flushed` is called when database 0 is flushed, and `swapped` when another database has taken its place.
  Indexer(Services& services, const Indexes& indexes, std::function<void()> flushed, std::function<void()> swapped);
  ~Indexer() override { Observe(false); }

  // A node without indexes does not observe its keyspace. Not to be called from within an observer.
  void Observe(bool on);
  void Add(const std::shared_ptr<LiveIndex>& live) { prefixes_.Add(live); }
  void Remove(const std::shared_ptr<LiveIndex>& live) { prefixes_.Remove(live); }
  // Begins to scan all keys, or begins again. Meanwhile the first `complete_fields` fields answer queries.
  void StartScan(LiveIndex& live, size_t complete_fields);

  // The slices of one loop iteration. Returns true if more work is ready.
  bool RunSlices();
  bool idle() const { return written_.empty() && in_upkeep_.empty() && throttle_.idle(); }
  // Whether work has arrived since RunSlices.
  bool TakeNewWork() { return std::exchange(has_new_work_, false); }
  // Looks for work that no write announces: after an expiry, the end of a query or a load, or with more free memory.
  void CheckAll();
  size_t throttled_clients() const { return throttle_.size(); }

  // Each works for one slice on one index, and returns the state of its work.
  Work ApplyWrites(LiveIndex& live, const Slice& slice = Slice());
  Work KeepUp(LiveIndex& live, const Slice& slice = Slice());
  bool HasExpiredDocuments(const LiveIndex& live) const {
    return live.index.FirstStale(keyspace_.now_ms()).has_value();
  }

 private:
  using Rotation = std::deque<std::shared_ptr<LiveIndex>>;

  void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) override;
  void OnFlush(int db) override;
  void OnDropSlot(int db, uint16_t slot) override;
  void OnSwap(int first, int second) override;
  bool TryRemove(LiveIndex& live, std::string_view key, bool frees_memory);
  void Queue(LiveIndex& live, std::string_view key, bool value_changed);

  void Schedule(LiveIndex& live, Rotation& rotation, bool LiveIndex::* is_member);
  void ScheduleWrites(LiveIndex& live) { Schedule(live, written_, &LiveIndex::scheduled_for_writes); }
  void ScheduleUpkeep(LiveIndex& live) { Schedule(live, in_upkeep_, &LiveIndex::scheduled_for_upkeep); }
  bool Rotate(Rotation& rotation, bool LiveIndex::* is_member, const Slice& slice,
              Work (Indexer::*run)(LiveIndex&, const Slice&));

  Work WritesOf(const LiveIndex& live) const;
  void StepWrites(LiveIndex& live);
  void StepUpkeep(LiveIndex& live);
  void StepScan(LiveIndex& live);
  void StartUpdate(LiveIndex& live, WriteQueue::Write write);
  bool LacksMemoryToScan(const LiveIndex& live) const;

  Services& services_;
  store::Keyspace& keyspace_;
  const Indexes& indexes_;
  std::function<void()> flushed_, swapped_;
  bool observing_ = false, has_new_work_ = false;
  PrefixTable prefixes_;
  WriterThrottle throttle_;
  int64_t writes_paused_us_ = 0;  // the end of the previous slice for writes
  Rotation written_, in_upkeep_;
};

}  // namespace tessera::search
