// Which changes are committed, and which of them a reply shows. With synchronous replication it owns the barrier's
// `kReplicas` condition, and cluster/sync_replication.h reports how far the replicas have confirmed. With only
// appendfsync always, a change is committed once it is synced. Either way, a reply waits only for what it shows.
//
// The changes of one loop iteration form a batch, and batches are committed whole. A change in the open batch has no
// final position yet, so it counts as the first position after the last closed batch. Loop thread.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "server/execution/pending_keys.h"
#include "server/execution/reply_barrier.h"
#include "server/execution/stream.h"
#include "server/rows/command.h"
#include "server/rows/request_keys.h"
#include "server/store/keyspace.h"

namespace tessera {

class CommitTracker final : private store::ChangeObserver {
 public:
  CommitTracker(store::Keyspace& keyspace, ReplicationStream& stream, ReplyBarrier& barrier)
      : keyspace_(keyspace), stream_(stream), barrier_(barrier) {}
  ~CommitTracker() override;
  CommitTracker(const CommitTracker&) = delete;

  bool tracks() const { return keys_.has_value(); }
  // At the end of each loop iteration, after the AOF was written. Returns whether the disk has yet to learn of a batch.
  bool FollowDisk(bool holds_replies, int64_t now_ms) {
    return (holds_replies || tracks()) && FollowDiskSlowly(holds_replies, now_ms);
  }

  // ---- synchronous replication
  bool on() const { return on_; }
  // The whole dataset counts as not committed at first.
  void Start();
  // Releases the held replies.
  void Stop();
  // This node is no longer the primary: the held replies fail.
  void Abandon();

  // ---- while it tracks
  // The position that covers every change so far.
  StreamPosition Latest() const { return batch_has_keys_ || stream_.position() != closed_ ? closed_ + 1 : closed_; }
  StreamPosition committed() const { return committed_; }
  bool has_pending() const { return Latest() > committed_; }
  // Changes whenever anything is changed.
  uint64_t change_count() const { return key_changes_ + stream_.position(); }
  // The position that the reply to a command waits for; 0 if it shows nothing that is pending.
  StreamPosition DependencyOf(const CommandRow& row, std::span<const std::string_view> argv, bool changed);
  // After IndexKeys and until the next change, any thread may call IsPending.
  void IndexKeys() { keys_->IndexRecent(committed_); }
  bool IsPending(std::string_view key) const { return keys_->IndexedPositionOf(key, committed_) > committed_; }
  // The running command shows a key that it does not name. Its reply waits like that of a write.
  void ShowOtherKey() { ++key_changes_; }
  // Something has changed that any reply may show.
  void ChangeAll();
  void ChangeSlot(uint16_t slot);

  // At the end of a loop iteration, before replies are sent. Returns whether the disk has yet to learn of the batch.
  bool CloseBatch(int64_t now_ms);
  // `confirmed`: the replication offset that every required replica has; none if nothing may be committed.
  // If a batch has waited for `timeout_ms`, the replies that depend on any pending change fail.
  void Commit(std::optional<int64_t> confirmed, int64_t now_ms, int64_t timeout_ms);
  bool timed_out() const { return timed_out_; }
  // While clients' writes are refused, the server must not change keys either: reads of them would fail.
  bool refuses_writes() const { return refuses_writes_; }
  void set_refuses_writes(bool refuses) { refuses_writes_ = refuses; }
  // Eviction must not count these bytes, because each evicted key adds to them.
  size_t transient_bytes() const { return tracks() ? keys_->overflow_bytes() : 0; }

  // For INFO.
  int64_t lag_bytes() const { return static_cast<int64_t>(closed_ - committed_); }
  int64_t lag_ms(int64_t now_ms) const { return batches_.empty() ? 0 : now_ms - batches_.front().closed_ms; }

 private:
  struct Batch {
    StreamPosition position;
    int64_t offset;  // of the replication stream
    int64_t closed_ms;
  };

  void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) override;
  void OnFlush(int /*db*/) override { ChangeAll(); }
  void OnDropSlot(int /*db*/, uint16_t slot) override { ChangeSlot(slot); }
  void OnSwap(int /*first*/, int /*second*/) override { ChangeAll(); }
  void NoteChange();
  bool FollowDiskSlowly(bool holds_replies, int64_t now_ms);
  void StartTracking();
  void StopTracking();
  void CommitBatches(int64_t confirmed);

  store::Keyspace& keyspace_;
  ReplicationStream& stream_;
  ReplyBarrier& barrier_;
  std::optional<PendingKeys> keys_;
  std::deque<Batch> batches_;  // closed and not committed
  StreamPosition closed_ = 0, committed_ = 0;
  uint64_t key_changes_ = 0;
  bool on_ = false, for_disk_ = false;
  bool batch_has_keys_ = false;
  bool last_iteration_changed_ = false;
  bool timed_out_ = false;
  bool refuses_writes_ = false;
  RequestKeys request_keys_;  // reused
};

}  // namespace tessera
