// The append-only file in use. It collects the stream's bytes of a loop iteration, writes them before the replies
// leave, and has them synced as appendfsync says. Bytes that could not be written are kept until the disk takes them
// again.
//
// The loop writes, with a standby in case a write hangs (threads/standby.h). Another thread syncs, unless that
// would be slower (sync_pace.h). While the disk makes replies wait, new writes wait before they execute. After a node
// timeout and a second, both get an error.
//
// Offsets count the bytes fed since the process started. Loop thread.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "persistence/aof/aof_increment.h"
#include "protocol/error.h"
#include "server/base/wait_timer.h"
#include "server/config/config.h"
#include "server/execution/reply_barrier.h"
#include "server/net/event_loop.h"
#include "server/threads/disk_thread.h"
#include "server/threads/standby.h"

namespace tessera {

class SyncPace;

class AofFeed {
 public:
  AofFeed(EventLoop& loop, Standby& standby, const config::Config& config, ReplyBarrier& barrier);
  ~AofFeed();

  // ---- the file
  // The first file of a log. After Abandon, that log counts as broken until MadeWhole.
  void Open(persistence::AofIncrement increment);
  // What is fed from now on goes to `next`. Not while is_switching().
  void SwitchTo(persistence::AofIncrement next);
  // Until the previous file is complete and synced. on_switched is then called with its size.
  bool is_switching() const { return switch_ != Switch::kNone; }
  std::function<void(uint64_t bytes)> on_switched;
  // The rest is written and synced in the background. Held replies wait for that.
  void Close();
  std::function<void()> on_closed;  // when that is done; may be empty
  // Gives up a log that the disk does not take any more, together with what could not be written. Writes are refused
  // and replies that wait go on waiting, until a log with a new base is whole.
  void Abandon(const persistence::Status& why);
  bool abandoned() const { return abandoned_; }
  bool is_file_empty() const { return file_bytes_ == 0 && fed_ == written_; }
  uint64_t file_bytes() const { return file_bytes_; }
  uint64_t closed_bytes() const { return closed_bytes_; }  // of all files that were switched from, ever
  persistence::Status CheckFileExists();
  // Whether another process has appended to the file since the last call, and whether one ever has.
  bool NoticeOtherWriter();
  bool has_other_writer() const { return has_other_writer_; }
  // While this is set, no bytes are written once another process has appended.
  void set_writes_only_alone(bool only_alone) { writes_only_alone_ = only_alone; }

  // Only WriteAndSync and Close write before then.
  void DelayWritesUntil(int64_t mono_ms) { writes_from_ms_ = mono_ms; }

  // ---- each loop iteration
  void Add(std::string_view bytes) {
    if (bytes.size() > buffer_.capacity() - buffer_.size()) [[unlikely]]
      GrowBuffer(bytes.size());
    buffer_.append(bytes);
    fed_ += bytes.size();
  }
  SyncPace& pace() { return *pace_; }
  void WantChecksum() { wants_checksum_ = true; }             // with the next write
  enum class Caller : uint8_t { kEndOfIteration, kCommand };  // inside a command, no standby can run the loop
  // Returns false if bytes remain, because the disk refuses them or an earlier write has not returned.
  bool Write(Caller caller);
  // After Write, and before the replies are flushed.
  void EndOfTurn();
  void SyncIfDue(bool background_writing, Caller caller = Caller::kCommand);
  void Cron();  // every 100 ms

  // Blocks until all is written and synced; error text or empty.
  Error WriteAndSync();
  // Blocks until nothing is in progress on another thread. Returns false if that takes too long.
  [[nodiscard]] bool DrainUnlessHung();
  void PolicyChanged();
  // A sync failed: what it covered may be lost to the disk though later syncs succeed. Only a new base, complete on
  // disk, makes the log whole; the owner rewrites and then says so with the offset at which the rewrite began.
  bool sync_broken() const { return sync_broken_; }
  void MadeWhole(uint64_t rewritten_up_to);

  // How long replies waited for a sync, with appendfsync always; may be empty.
  std::function<void(int64_t duration_us)> on_sync_took;

  bool last_write_ok() const { return failure_.ok(); }
  const persistence::Status& failure() const { return failure_; }
  const std::string& last_error() const { return failure_.text(); }
  std::string last_reason() const { return failure_.reason(); }
  std::string_view unwritten() const { return buffer_; }  // without the bytes of a running write
  size_t buffered() const { return fed_ - written_; }
  size_t memory_bytes() const { return buffer_.capacity() + attempt_capacity_ - 2 * std::string().capacity(); }
  uint64_t fed() const { return fed_; }
  uint64_t synced() const { return synced_; }
  bool sync_in_flight() const { return syncing_; }
  uint64_t delayed_syncs() const { return delayed_syncs_; }

  // ---- a slow disk
  // Whether replies wait for the syncs, and so must know which keys they show (execution/commit_tracker.h).
  bool holds_replies_for_syncs() const { return always_ && !disk_failing_ && !timed_out_; }
  bool delays_writes() const { return delays_writes_; }
  bool timed_out() const { return timed_out_; }
  // Unlike last_write_ok(), this does not wait for the new base of a broken log.
  bool refuses_bytes() const { return refuses_bytes_; }
  bool is_stalled() const { return awaits_write() || refuses_bytes_; }
  // How long the running write, or with appendfsync always the running sync, has taken so far.
  int64_t blocked_ms() const { return std::max(write_wait_.waited_ms(), always_ ? sync_wait_.waited_ms() : 0); }
  int64_t sync_wait_ms() const { return sync_wait_.waited_ms(); }

 private:
  using Increment = std::shared_ptr<persistence::AofIncrement>;
  enum class Switch : uint8_t { kNone, kWritingRest, kAwaitingSync, kSyncing };
  // When so many bytes are synced, the stream is on disk up to this position.
  struct Checkpoint {
    uint64_t fed;
    StreamPosition position;
  };
  // One write. The loop does not touch it or its files while `writing_` is set.
  struct Attempt {
    Increment increment;
    Increment next;  // if it is the last write before a switch
    std::string bytes;
    bool adds_checksum = false, only_alone = false;
    StreamPosition position = 0;
    uint64_t generation = 0;
    persistence::Status status;

    void Run();
  };

  // The replies that were held when the log was closed, or when appendfsync always ended. They still wait for the disk.
  struct EarlierReplies {
    StreamPosition reached = 0;  // replies up to here have left
    uint64_t fed = 0;            // the open log must be synced up to here
    int closing_files = 0;
    bool failed = false;
    WaitTimer wait;
  };

  bool has_work() const { return !buffer_.empty() || wants_checksum_ || switch_ == Switch::kWritingRest; }
  // A write to a file that was closed meanwhile also holds up the writes to the new one.
  bool awaits_write() const { return writing_ && increment_ != nullptr; }
  // Moves the first `bytes` of the buffer to a new string.
  std::string TakeFront(size_t bytes, size_t capacity);
  void GrowBuffer(size_t more_bytes);
  void BeginWrite();
  bool StartWriteOnThread();
  bool AwaitWrite(std::chrono::milliseconds limit);
  void EndWrite();
  void StartSync();
  void SyncOnLoop();
  std::shared_ptr<persistence::Status> BeginSync();
  void RunSyncOnThread(std::function<void()> sync, uint64_t up_to);
  void SyncEnded(const persistence::Status& status, uint64_t up_to);
  void SyncFailed(const persistence::Status& status);
  void WaitForBatch();
  void FinishFiles();
  void DropFiles();
  void KeepHoldingReplies();
  void Report(ReplyBarrier::Progress progress);
  void Refresh();
  void ReportProgress();
  void UpdateWaits();

  EventLoop& loop_;
  Standby& standby_;
  const config::Config& config_;
  ReplyBarrier& barrier_;

  Increment increment_, next_, previous_;
  Switch switch_ = Switch::kNone;
  uint64_t switch_at_ = 0;  // the offset at which `next_` begins
  uint64_t previous_bytes_ = 0, file_bytes_ = 0, closed_bytes_ = 0;
  uint64_t generation_ = 0;  // of the log; a write or a sync of an earlier one concerns nobody

  std::string buffer_;  // without the bytes of the attempt
  uint64_t fed_ = 0, written_ = 0, synced_ = 0;
  StreamPosition written_position_ = 0, synced_position_ = 0;
  std::deque<Checkpoint> checkpoints_;  // not synced yet; only with appendfsync always
  bool wants_checksum_ = false, has_other_writer_ = false, writes_only_alone_ = false;
  Attempt attempt_;
  size_t attempt_capacity_ = std::string().capacity();  // of its bytes, which the loop may not always touch
  bool writing_ = false, refuses_bytes_ = false;
  std::function<void(const persistence::Status&)> after_write_;  // finishes a file that was closed during the attempt
  int64_t last_try_ms_ = 0, writes_from_ms_ = 0;

  bool always_ = false;  // a log is wanted, with appendfsync always
  bool syncing_ = false, delay_counted_ = false;
  int64_t sync_started_us_ = 0;
  std::unique_ptr<SyncPace> pace_;
  std::shared_ptr<persistence::Status> in_flight_;  // of the sync on its thread; set when it has run
  uint64_t delayed_syncs_ = 0;

  persistence::Status failure_;  // of the last write, or of a sync that left the log broken
  bool sync_broken_ = false, abandoned_ = false;
  uint64_t broken_up_to_ = 0;  // the offset that the failed sync should have covered
  bool failed_before_this_turn_ = false;
  // The disk has been refusing since an earlier loop iteration. Replies to earlier writes keep waiting. New writes are
  // refused, and reads need not wait for a disk that may never come back.
  bool disk_failing_ = false;

  std::shared_ptr<EarlierReplies> earlier_;  // null: none
  WaitTimer write_wait_, sync_wait_, failure_wait_;
  bool delays_writes_ = false, timed_out_ = false;
  DiskThread sync_thread_;
  // For writes while the standby has taken over a sync, and so cannot cover them.
  uint64_t writes_begun_ = 0, write_on_thread_ = 0;
  std::unique_ptr<DiskThread> write_thread_;
};

}  // namespace tessera
