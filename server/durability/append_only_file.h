// The append-only file as the server runs it: fed from the propagation stream while it is on, rewritten in the
// background beside what goes on being logged, replaced by a new one when the disk fails it. The files and the order
// in which they change are in persistence/aof/aof_log.h; writing and syncing by policy in aof_feed.h.
// Loop thread. While the server serves, only the disk thread uses the AofLog. An error of the disk refuses writes
// (WriteRefusal) and may hold replies back, until the same log takes the bytes or a new one is whole.
// A new base is a picture of the dataset: whoever starts one vouches that the dataset is complete.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "persistence/aof/aof_log.h"
#include "persistence/files/file_system.h"
#include "protocol/error.h"
#include "server/durability/aof_feed.h"
#include "server/durability/aof_sharing.h"
#include "server/durability/background_save.h"
#include "server/durability/position_recorder.h"
#include "server/execution/stream.h"

namespace tessera {

namespace config {
class Options;
}
namespace store {
class Keyspace;
}
class LatencyMonitor;
class ServerState;
struct Stats;

class DataFiles;
class DiskThread;
class EventLoop;

class AppendOnlyFile final : private StreamSink {
 public:
  AppendOnlyFile(EventLoop& loop, DiskThread& disk, Standby& standby, DataFiles& files, config::Options& options,
                 store::Keyspace& keyspace, const ServerState& server_state, LatencyMonitor& latency, Stats& stats,
                 ReplicationStream& stream, ReplyBarrier& barrier);

  static persistence::AofPaths PathsOf(const config::Config& config);

  // ---- start: Open before the dataset is loaded, Start after it
  persistence::Status Open();
  // The files are older than what the process before had: it died before its new log had a base.
  bool outdated() const { return outdated_; }
  // From here on the stream is logged; a log without any part gets its base first. Empty = done.
  Error Start();

  // ---- another server in the same directory (aof_sharing.h)
  bool has_lock() const { return sharing_.has_lock(); }
  bool has_yielded() const { return sharing_.has_yielded(); }
  void WatchOtherServers(bool is_link_up);  // every 100 ms

  // ---- the turn
  // `saving`: an RDB file is being written as well.
  void EndOfTurn(bool saving, AofFeed::Caller caller);
  bool Write(bool saving, AofFeed::Caller caller);  // the first part of EndOfTurn; false if bytes remain
  void WatchAndSync(bool saving);  // every 100 ms
  // Automatically, or because the log has no complete base. Every 100 ms, while the dataset is complete.
  void RewriteIfDue();
  void SyncPolicyChanged() { feed_.PolicyChanged(); }
  // The buffer stays full until the disk takes it, or WatchAndSync discards it.
  bool IsBufferFull() const { return feed_.is_stalled() && feed_.buffered() > UnwrittenBytesMax(); }
  // Why writes are refused now (MISCONF ...), or empty.
  std::string WriteRefusal() const;
  const AofFeed& feed() const { return feed_; }
  // Blocks until the files are as this object has left them.
  Error Drain();

  // ---- what is on disk: see Durability. Nothing is promised before the base is complete that makes it loadable.
  uint64_t LoggedUpTo() const { return feed_.fed(); }
  bool IsSynced(uint64_t logged) const;
  int64_t SyncedStreamOffset() const;

  // ---- rewriting
  // False = it cannot begin, which is logged. Otherwise it begins once the disk thread has created its files.
  // `is_requested`: by a client.
  bool StartRewrite(bool is_requested = false);
  bool is_starting_rewrite() const { return step_ == RewriteStep::kWaiting || step_ == RewriteStep::kCreatingFiles; }
  bool last_start_failed() const { return last_start_failed_; }
  // A slice of work on the loop; true while more can be done at once.
  const BackgroundSave* running_rewrite() const { return rewrite_.get(); }
  bool StepRewrite() { return rewrite_ != nullptr && rewrite_->Step(); }
  void GiveUpRewrite();
  // A rewrite whose base exists already: an RDB file of the dataset as it is now, in this server's own format. The file
  // is moved, or removed if that fails. RewriteIfDue then writes a base as usual. `file` is the open `path`.
  bool CanAdoptBase() const;
  void AdoptBase(std::unique_ptr<persistence::File> file, std::string path);
  // One that blocks, while no other is under way. Empty = done.
  Error RewriteNow();
  bool rewriting() const { return step_ != RewriteStep::kNone; }
  const BackgroundSave* rewrite() const { return rewrite_.get(); }  // under way, or null
  // On by configuration, but no log continues a complete base, nor is one being written.
  bool base_missing() const { return is_wanted() && !loadable() && !rewriting(); }
  bool loadable() const { return attached_ && has_base_; }

  // ---- off and on
  // CONFIG SET appendonly no.
  void TurnOff();
  // CONFIG SET appendonly yes. It includes LeaveOldLog. `has_only_loaded_aof`: the dataset has not changed since.
  void TurnOn(bool has_only_loaded_aof);
  // The old files, if any, do not continue into what happens now: a rewrite makes a new base first.
  void LeaveOldLog();
  // A new base is made where the next start will look.
  void DirectoryReplaced();
  // What is written ends here.
  void DatasetDiscarded();
  // No rewrite is under way any more. Empty = all is on disk.
  Error FinishForShutdown(bool write_missing_base);

  struct Figures {  // the part of INFO persistence
    bool aof_enabled = false, aof_rewrite_in_progress = false, aof_rewrite_scheduled = false;
    int64_t aof_last_rewrite_time_s = -1, aof_current_rewrite_time_s = -1;
    bool aof_last_bgrewrite_ok = true, aof_last_write_ok = true;
    uint64_t aof_rewrites_failed_in_a_row = 0;
    uint64_t aof_current_size = 0, aof_base_size = 0, aof_buffer_length = 0;
    uint64_t aof_pending_bio_fsync = 0, aof_delayed_fsync = 0;
    uint64_t aof_last_held_bytes = 0;  // what the last rewrite held in memory at most
  };
  Figures figures() const;

 private:
  enum class RewriteStep : uint8_t {
    kNone,
    kWaiting,  // for the end of the last rewrite's switch
    kCreatingFiles,
    kWritingBase,
    kFinishing,
    kAdopting,  // instead of all the others
  };
  // The other server whose AOF a rewrite leaves alone.
  enum class Spares : uint8_t {
    kNone,
    kWriter,  // one that has the lock, and has continued the AOF that this server has loaded
    kLockHolder,
  };
  // Empty until the disk thread has opened it.
  using Log = std::optional<persistence::AofLog>;
  // Which offset of the stream the log held when it was that long.
  struct StreamMark {
    uint64_t logged;
    int64_t stream_offset;
    int64_t at_ms;
  };

  struct ByteCounter final : StreamSink {
    void OnStream(std::string_view commands, int64_t /*offset*/) override { bytes += commands.size(); }
    uint64_t bytes = 0;
  };

  void OnStream(std::string_view bytes, int64_t offset) override;
  void OnLocal(std::string_view bytes) override;
  void OnNewBeginning() override;
  void LogTime();
  size_t UnwrittenBytesMax() const;

  void Attach(persistence::AofIncrement increment);
  void Detach();
  void Close();
  void LeftWithoutBase(const persistence::Status& why);
  void Abandon(const persistence::Status& why);
  bool is_wanted() const { return config_.appendonly && !has_yielded(); }
  bool is_standalone_replica() const { return !config_.has_bus() && !config_.replicaof_host.empty(); }
  bool is_shared() const { return attached_ && (feed_.has_other_writer() || !has_lock()); }
  void AnnounceSecondWriter();
  bool YieldIfNotAlone();
  void Yield();
  void YieldIfReplaced();
  void Join(std::string_view unwritten);
  void Resume();
  void EndYielding();
  void TakeLock();
  bool WasReplaced() const;
  uint64_t total_bytes() const;
  void Watch(int64_t now_ms);
  void MarkStreamOffset(int64_t now_ms);

  void CreateRewriteFiles();
  void OnRewriteFiles(persistence::Result<persistence::AofLog::Rewrite> files, bool is_wanted);
  void BeginRewrite(std::optional<persistence::AofIncrement> increment);
  void ContinueIn(std::optional<persistence::AofIncrement> increment);
  void BeginIncrement();
  void GiveUpAdoption(std::string_view why);
  void RewriteNotBegun(const persistence::Status& why);
  void OnBaseWritten(const persistence::Status& status);
  void RewriteEnded(const persistence::Result<uint64_t>& base_bytes);
  int64_t RewriteRetryS(bool urgent) const;
  persistence::AofBaseFormat BaseFormat() const;
  SnapshotOptions BaseOptions(persistence::AofBaseFormat format) const;
  int64_t now_s() const;

  EventLoop& loop_;
  DiskThread& disk_;
  DataFiles& files_;
  config::Options& options_;
  store::Keyspace& keyspace_;
  const ServerState& server_state_;
  LatencyMonitor& latency_;
  Stats& stats_;
  const config::Config& config_;
  ReplicationStream& stream_;

  AofFeed feed_;
  // A standalone server writes the same bytes as Redis.
  PositionRecorder positions_{[this](std::string_view line) { feed_.Add(line); }, stream_, server_state_,
                              [this] { return config_.has_bus(); }};
  AofSharing sharing_;
  ByteCounter since_yield_;
  bool is_testing_lock_ = false, may_join_ = false;
  int written_db_ = -1;  // of the stream, at the end of what the feed has written
  uint64_t changes_at_look_ = 0;                        // at the last WatchAndSync
  std::shared_ptr<Log> log_ = std::make_shared<Log>();  // replaced when the log is closed or abandoned
  bool outdated_ = false;
  bool attached_ = false;  // the stream is logged
  bool has_base_ = false;  // the manifest names the increments that it goes to
  uint64_t base_bytes_ = 0;
  uint64_t loaded_increment_bytes_ = 0;  // of those before the last one, at the start
  uint64_t replaced_bytes_ = 0;          // the part of AofFeed::closed_bytes that is no longer in the log

  RewriteStep step_ = RewriteStep::kNone;
  uint64_t rewrites_ = 0;      // that were started or given up; the disk thread's results for earlier ones are ignored
  bool awaits_files_ = false;  // of a rewrite, even one that was given up
  bool last_start_failed_ = false;
  Spares spares_ = Spares::kNone;
  std::unique_ptr<BackgroundSave> rewrite_;  // in kWritingBase; the next four are of the last that began
  persistence::AofBaseFormat rewrite_format_ = persistence::AofBaseFormat::kRdb;
  uint64_t rewritten_up_to_ = 0;
  int64_t rewritten_stream_offset_ = 0;
  int64_t rewrite_started_s_ = 0;

  std::deque<StreamMark> stream_marks_;  // those not synced yet, about one in kMarkEveryMs
  int64_t synced_stream_offset_ = 0;     // of the last mark that was passed
  int64_t stamped_s_ = 0;                // aof-timestamp-enabled: of the last line
  int64_t reminded_ms_ = 0;              // when the log last said that a replica's disk refuses
  int64_t looked_ms_ = 0;                // after the file
  Figures figures_;                      // of the rewrites that have ended
};

}  // namespace tessera
