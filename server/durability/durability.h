// What survives the process: loading at start, RDB files by save points, BGSAVE (without fork) and SAVE, and what these
// have in common with the append-only file (append_only_file.h): nothing is written from half a dataset, and a disk
// that fails refuses writes. File formats and the order of file changes are in persistence/.
// Loop thread, with a DiskThread for what blocks. Errors are texts for the log or the client; the files in force stay.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "persistence/aof/recovery.h"
#include "persistence/files/file_system.h"
#include "protocol/error.h"
#include "server/durability/append_only_file.h"
#include "server/durability/crash_log.h"
#include "server/durability/data_files.h"
#include "server/durability/disk_watch.h"
#include "server/durability/files_end.h"
#include "server/durability/recent_commands.h"
#include "server/execution/services.h"
#include "server/execution/stream.h"

namespace tessera {

class BackgroundSave;
struct CommandContext;
class DatasetApplier;
class DiskThread;
class EventLoop;

class Durability {
 public:
  Durability(EventLoop& loop, DiskThread& disk, DataFiles& files, Services& services, ReplicationStream& stream);
  ~Durability();

  // ---- start
  // Loads the newest files (data_record.h), in slices while the loop answers LOADING; logs progress. Empty = done,
  // otherwise the reason why the start must stop (file, offset, what to do).
  Error LoadAtStart();
  bool loading() const { return loader_ != nullptr || is_preparing_; }
  // While loading: see files_end.h. FindFilesEnd returns the offset, and keeps the rest for files_end().
  std::optional<int64_t> FindFilesEnd();
  const std::optional<FilesEnd>& files_end() const { return files_end_; }
  std::optional<FilesEnd> ReadFilesEnd(std::optional<int64_t> from) const;
  // Where the dataset that was loaded stands in a replication history. Whoever goes on with it takes it.
  struct Past {
    std::string replication_id;  // empty: only the offset is known, and no replica can continue from it
    int64_t offset = 0;
    int database = 0;  // the selected one
    bool as_replica = false;
    std::vector<std::pair<int, std::string>> dropped;  // keys that have expired meanwhile
    // An AOF knows more than an RDB file: how many bytes before `offset` changed no data, and the commands before them.
    int64_t bytes_after_last_change = 0;
    RecentCommands recent = {};
  };
  std::optional<Past> TakePast() { return std::exchange(past_, std::nullopt); }
  // Where the files that were loaded at the start end in the replication stream: 0 without files, none if they do not
  // say.
  std::optional<int64_t> loaded_offset() const { return loaded_offset_; }
  // DEBUG RELOAD and LOADAOF: the dataset makes room for what a file holds, or is overlaid with it. Blocks. Empty =
  // done.
  using Source = FoundFiles::Source;
  enum class Room : uint8_t { kFlush, kOverlay };
  Error Reload(Source source, Room room);
  // Begins the AOF or the crash log. If the data came from other files, it first writes their base. Empty = done.
  Error StartWriting();
  const std::vector<DataRecord::Run>& earlier_runs() const { return earlier_runs_; }

  // ---- the turn
  // End of turn, before replies are flushed: writes the AOF buffer to the file and asks for a sync as appendfsync says.
  void EndOfTurn();
  void WriteLog();  // that alone, amid a script
  // Only the write; EndOfTurn still follows.
  void WriteLogEarly();
  // For WAITAOF. Log offset of everything that is logged up to now; whether the log is on disk up to there, base
  // included.
  uint64_t LoggedUpTo() const { return aof_.LoggedUpTo(); }
  bool IsSynced(uint64_t logged) const { return aof_.IsSynced(logged); }
  // Up to which offset of the stream the log is known to be on disk; -1 without a complete AOF.
  int64_t SyncedStreamOffset() const { return aof_.SyncedStreamOffset(); }
  void Cron(bool is_link_up);  // every 100 ms: save points, everysec, automatic rewriting
  void FollowConfiguration();  // after a change that may end the crash log
  // A request of this size is arriving.
  void ExpectRequest(size_t bytes) { crash_log_.MakeRoomFor(bytes); }
  bool has_yielded_aof() const { return aof_.has_yielded(); }
  // Gathered for the AOF and not written yet.
  void ListBufferHolders(BufferHolders& holders) const;
  size_t aof_buffer_bytes() const { return aof_.feed().memory_bytes() + crash_log_.memory_bytes(); }
  // Why writes are refused now (MISCONF ...), or empty.
  std::string WriteRefusal() const;
  // A quick test for whether WriteRefusal can find anything.
  bool may_refuse_writes() const {
    return !figures_.last_bgsave_ok || !aof_.feed().last_write_ok() || aof_.feed().timed_out();
  }
  std::string AofWriteRefusal() const { return aof_.WriteRefusal(); }
  // A slow disk makes writes wait before they execute (Obstacle::Reason::kDisk).
  bool delays_writes() const { return aof_.feed().delays_writes(); }
  // A replica's stream waits only for this, so that a slow disk rarely delays its confirmations.
  bool IsAofBufferFull() const { return aof_.IsBufferFull(); }
  bool holds_replies_for_syncs() const { return aof_.feed().holds_replies_for_syncs(); }
  DiskState disk_state() const;
  DiskWatch& disk_watch() { return disk_watch_; }

  // ---- RDB
  // For a shutdown and DEBUG RELOAD: blocks. Empty = done, else "ERR".
  Error Save();
  // A snapshot for a replica or a tool begins. Its receiver may store it as this server's dbfilename.
  void PrepareSend(SnapshotOptions& options);
  // SAVE. The snapshot is made in the background, and only the client waits for it.
  void SaveAndReply(CommandContext& ctx);
  // BGSAVE and BGREWRITEAOF; they may run at the same time.
  // kScheduled: within a transaction, for the end of the turn: what it has changed so far is not in the stream yet.
  enum class Started : uint8_t { kYes, kScheduled, kAlreadyRunning, kFailed };
  Started StartBackgroundSave();
  // Gives one up that is under way, or else scheduled.
  enum class Cancelled : uint8_t { kNone, kRunning, kScheduled };
  Cancelled CancelBackgroundSave();
  Started StartRewrite();
  // These call `reply` once the job has created its files, or has failed to. They block the client for a second at
  // most.
  using StartReply = std::function<void(Session&, bool failed)>;
  void ReplyWhenSaveHasBegun(CommandContext& ctx, const StartReply& reply);
  void ReplyWhenRewriteHasBegun(CommandContext& ctx, const StartReply& reply);
  // The same for the first rewrite, which fails if the disk hangs.
  void ReplyWhenAofExists(CommandContext& ctx, const StartReply& reply);
  // CONFIG SET appendonly.
  Error SetAppendOnly(bool on);
  // CONFIG SET dir: `change` of the working directory. The files there begin anew, with all data. Returns its error, or
  // one of ours.
  Error ChangeDirectory(const std::function<Error()>& change);
  void SyncPolicyChanged() { aof_.SyncPolicyChanged(); }  // CONFIG SET appendfsync
  // SHUTDOWN: stops background work, saves if asked, flushes and syncs the AOF, whose base is written first should it
  // be missing. Empty = all is on disk.
  struct LastFiles {
    bool rdb = true;
    bool even_unchanged_rdb = false;  // see ShouldSpareRdb
    bool missing_aof_base = true;
    bool discards_crash_log = false;
  };
  Error FinishForShutdown(LastFiles wanted);

  // FLUSHALL: what was flushed must not come back, neither from a save under way nor from the last RDB file.
  void AllFlushed();
  // Whether the last RDB file may still have those keys. It is false after a node timeout at the latest.
  bool is_saving_flush() const;
  // Blocks for that long, if the next start would load the file. For a command whose client cannot wait alone.
  void FinishSavingFlush();
  // A replica has left its primary and dropped all keys. No start finds them once `done` is called.
  void EmptyFiles(std::function<void()> done);
  // In a process that was forked off: files and what is written to them are its parent's.
  void LeaveFiles() { files_left_ = true; }
  bool files_left() const { return files_left_; }

  // A full sync empties the dataset: what is written ends here, and the files keep what was, until ...
  void DatasetDiscarded();
  // ... the primary's dataset is complete in its place (the AOF starts over from a new base), or we become a primary.
  void DatasetReplaced();
  // Before that: the primary's RDB file becomes dbfilename. `rdb` is the open `path`.
  void KeepReceivedRdb(std::unique_ptr<persistence::File> rdb, std::string path);
  // Instead of both, if the AOF can take the primary's RDB file as its base (AppendOnlyFile::AdoptBase).
  bool CanAdoptRdb() const { return aof_.CanAdoptBase(); }
  void DatasetReplacedBy(std::unique_ptr<persistence::File> rdb, std::string path);
  // The files are gone with their directory, or stand where no start will find them.
  void DirectoryReplaced();
  // Half a dataset, from our files or our primary's image, or nothing in its place: not to be written, nor served as
  // primary.
  bool dataset_incomplete() const;

  struct Figures : AppendOnlyFile::Figures, CrashLog::Figures {  // INFO persistence
    bool loading = false, async_loading = false;
    int64_t loading_start_s = 0;
    uint64_t loading_total_bytes = 0, loading_loaded_bytes = 0;
    uint64_t loading_saved_memory = 0;  // what the data took where the file was written
    uint64_t changes_since_last_save = 0;
    bool bgsave_in_progress = false;
    int64_t last_save_s = 0;
    bool last_bgsave_ok = true;
    int64_t last_bgsave_time_s = -1, current_bgsave_time_s = -1;
    uint64_t last_load_keys_expired = 0, last_load_keys_loaded = 0;
    // What snapshots hold in memory: the running ones, these at most until now, the last RDB file at most.
    uint64_t held_bytes = 0, held_bytes_max = 0, rdb_last_held_bytes = 0;
    uint64_t snapshot_keys_processed = 0, snapshot_keys_total = 0;  // of the running snapshot
  };
  Figures figures() const;

 private:
  enum class SaveReason : uint8_t { kBackground, kCommand, kFlush, kCrashLog };
  // From LoadAtStart to StartWriting.
  struct Start {
    FoundFiles found;
    DataFiles::Loaded loaded;
    persistence::CrashLogPlan log, unloaded_log;
    int64_t expired_at_ms = 0;
    uint64_t evicted = 0;
    bool is_aof_unused = false;  // it has never had a command
  };

  persistence::RecoveryOptions RecoveryOptionsNow() const;
  Error LoadNewestFiles();
  void FindCrashLog();
  Error Load(Source source);
  void FindPast(Source source, bool began_as_replica);
  void RunAsLoading(const std::function<bool()>& is_done);
  void ReportUnloadedFiles() const;
  void KeepUnloadedLog();
  bool ShouldSpareRdb();
  bool Work();
  void WatchDiskThread();
  bool disk_thread_hangs() const;
  bool disk_hangs() const { return disk_watch_.hangs() || disk_thread_hangs(); }
  void SaveIfDue();
  SnapshotOptions PrepareSave(SaveReason reason);
  void SaveNow(SaveReason reason);
  void BeginSave(SaveReason reason);
  void FinishEmptying();
  void SaveEnded(const persistence::Status& status);
  void BackgroundSaveEnded(const persistence::Status& status);
  int64_t now_s() const;

  EventLoop& loop_;
  DiskThread& disk_;
  DataFiles& files_;
  Services& services_;
  const config::Config& config_;
  ReplicationStream& stream_;

  Standby standby_;
  AppendOnlyFile aof_;
  CrashLog crash_log_;
  bool delayed_writes_ = false;
  DiskWatch disk_watch_;
  uint64_t disk_job_ = 0;  // as of the last Cron
  WaitTimer disk_job_wait_;
  std::unique_ptr<DatasetApplier> loader_;
  std::unique_ptr<Start> start_;
  bool load_busy_ = false, is_preparing_ = false;
  std::vector<DataRecord::Run> earlier_runs_;
  std::optional<FilesEnd> files_end_;
  std::optional<Past> past_;
  std::optional<int64_t> loaded_offset_ = 0;
  bool has_replaced_dataset_ = false, has_loaded_aof_ = false;
  int received_rdbs_ = 0;    // that the disk thread is about to put in place
  bool discarded_ = false;   // for a primary's dataset that has not taken its place yet
  bool files_left_ = false;  // to the parent of this process
  bool save_scheduled_ = false, rewrite_scheduled_ = false;
  std::unique_ptr<BackgroundSave> save_;  // under way
  SaveReason save_reason_ = SaveReason::kBackground;
  std::string saved_id_;  // of the last snapshot for dbfilename, if a crash log can continue it
  bool excuses_failed_save_ = false;
  bool save_again_ = false;  // SAVE was sent during another client's
  bool last_save_had_no_file_ = false;
  uint64_t last_ended_save_ = 0;
  Error last_save_error_;
  int64_t flushed_ms_ = 0;  // 0 once a save has replaced the file from before FLUSHALL
  std::function<void()> on_emptied_;
  int looks_for_rdb_ = 0;  // jobs of EmptyFiles on the disk thread
  uint64_t dirty_at_start_ = 0, dirty_at_last_save_ = 0, dirty_at_save_start_ = 0;
  int64_t last_save_try_s_ = 0, save_started_s_ = 0;
  uint64_t saves_started_ = 0;
  Figures figures_;  // of what has ended
};

}  // namespace tessera
