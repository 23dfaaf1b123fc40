// The append-only file in use: gathers the stream's bytes of a turn, writes them before replies leave, has them synced
// by policy, and keeps what could not be written until the disk takes it again. Loop thread; syncing on its own thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "persistence/aof/aof_log.h"
#include "protocol/error.h"
#include "server/config/config.h"
#include "server/execution/reply_barrier.h"
#include "server/threads/disk_thread.h"
#include "server/net/event_loop.h"

namespace tessera {

class AofFeed {
 public:
  AofFeed(EventLoop& loop, const config::Config& config, ReplyBarrier& barrier)
      : loop_(loop), config_(config), barrier_(barrier), sync_thread_(loop.urgent()) {}
  ~AofFeed() { loop_.BeforeSleeping(nullptr); }

  // The log must outlive its use here; null = no AOF. The log of after Abandon counts as broken until MadeWhole.
  void Use(persistence::AofLog* log);
  // Gives up a log that the disk does not take any more, together with what could not be written. Writes are refused
  // and replies that wait go on waiting, until a log with a new base is whole.
  void Abandon(const persistence::Status& why);
  bool abandoned() const { return abandoned_; }
  void Add(std::string_view bytes) { buffer_.append(bytes); }
  // Writes what is gathered. False when the disk refuses; the bytes are kept and tried again.
  bool Write(int64_t now_ms);
  // After the turn's Write, before its replies are flushed.
  void EndOfTurn();
  void SyncIfDue(int64_t now_ms, bool background_writing);
  // Blocks until all is written and synced; error text or empty.
  Error WriteAndSync();
  void PolicyChanged() { Refresh(); }
  // A sync failed: what it covered may be lost to the disk though later syncs succeed. Only a new base, complete on
  // disk, makes the log whole; the owner rewrites and then says so with the point at which the rewrite began.
  bool sync_broken() const { return sync_broken_; }
  // Blocks until all that is written is synced. False when that cannot be vouched for.
  bool SyncNow();
  // Has the thread sync, if that would take long here; false = no need.
  bool SyncAhead();
  void MadeWhole(const persistence::AofSyncPoint& rewritten_up_to);

  // How long replies waited for a sync, with appendfsync always; may be empty.
  std::function<void(int64_t duration_us)> on_sync_took;

  bool last_write_ok() const { return failure_.ok(); }
  const persistence::Status& failure() const { return failure_; }
  const std::string& last_error() const { return failure_.text(); }
  std::string last_reason() const { return failure_.reason(); }
  size_t buffered() const { return buffer_.size(); }
  // The bytes fed so far, and how many of them are on disk. Both go on counting when a new log takes over.
  uint64_t fed() const { return log_ == nullptr ? appended_ : log_base_ + log_->appended_offset() + buffer_.size(); }
  uint64_t synced() const { return synced_; }
  bool sync_in_flight() const { return syncing_; }
  uint64_t delayed_syncs() const { return delayed_syncs_; }

 private:
  // When so many bytes are synced, the stream is on disk up to this position.
  struct Checkpoint {
    uint64_t fed;
    StreamPosition position;
  };

  void StartSync(int64_t now_ms);
  void SyncEnded(const persistence::Status& status, const persistence::AofSyncPoint& point);
  void WaitForBatch();
  void Refresh();
  void ReportProgress();
  void PublishSynced();
  void SyncFailed(const persistence::Status& status);

  EventLoop& loop_;
  const config::Config& config_;
  ReplyBarrier& barrier_;
  persistence::AofLog* log_ = nullptr;
  std::string buffer_;
  persistence::Status failure_;  // of the last write, or of a sync that left the log broken
  int64_t last_try_ms_ = 0, sync_started_ms_ = 0, sync_started_us_ = 0;
  int64_t next_sync_us_ = 0;  // with appendfsync always, the next sync starts no earlier
  bool syncing_ = false, delay_counted_ = false, sync_broken_ = false, abandoned_ = false;
  bool holds_replies_ = false;  // appendfsync always
  bool failed_before_this_turn_ = false;
  // The disk has been refusing since an earlier loop iteration. Replies to earlier writes keep waiting. New writes are
  // refused, and reads need not wait for a disk that may never come back.
  bool disk_failing_ = false;
  uint64_t appended_ = 0, synced_ = 0;
  std::deque<Checkpoint> checkpoints_;  // not synced yet; only while replies are held
  StreamPosition synced_position_ = 0;
  uint64_t broken_up_to_ = 0;                       // log offset that the failed sync should have covered
  uint64_t log_base_ = 0;                           // fed() at the log's offset 0
  std::shared_ptr<persistence::Status> in_flight_;  // of the sync on its thread; set when it has run
  uint64_t generation_ = 0;                         // of log_: a sync that ends after a switch concerns nobody
  uint64_t delayed_syncs_ = 0;
  DiskThread sync_thread_;
};

}  // namespace tessera
