// Logs the writes since the last snapshot, so that a killed process loses none. It is wanted if the configuration
// states neither appendonly nor save, and is no cache.
//
// The log continues an RDB file: each snapshot has an ID, and begins a new file of the log
// (persistence/aof/crash_log_files.h). It never refuses a write. If the disk fails or lacks room, or too much waits in
// memory, the log pauses. Its files then end there, and it resumes with a snapshot. Loop thread.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "persistence/aof/crash_log_files.h"
#include "server/durability/crash_log_feed.h"
#include "server/durability/data_files.h"
#include "server/durability/position_recorder.h"
#include "server/execution/services.h"

namespace tessera {

class CrashLog final : private StreamSink {
 public:
  CrashLog(EventLoop& loop, DiskThread& disk, Standby& standby, DataFiles& files, Services& services,
           ReplicationStream& stream);

  // ---- start; these block
  // `loaded` is what the start has replayed. All other files are removed, unless another server writes them.
  void Start(const persistence::CrashLogPlan& loaded);
  // The dataset is that of the RDB file and `loaded`. Keys that had expired at `expired_at_ms` were left out.
  void ContinueLoaded(const persistence::CrashLogPlan& loaded, const std::string& rdb_id, int64_t expired_at_ms);

  // ---- snapshots
  // A snapshot of the whole dataset as it is now will be saved as dbfilename, or sent to a replica or a tool.
  void BeginSave(const std::string& id);
  void BeginSend(const std::string& id);
  // dbfilename has been replaced. `id` is empty for a snapshot that BeginSave was not told about.
  void OnSaved(const std::string& id);
  // `is_own`: only the log wanted that snapshot.
  void OnSaveFailed(const persistence::Status& why, bool is_own);
  bool has_files() const { return has_files_; }
  // Whether the log needs a snapshot to resume or to get shorter, and may have one now.
  bool WantsSnapshot() const;
  // The dataset changes in a way that the stream does not show.
  void Pause(std::string_view reason, bool unless_loadable = false);
  // A replica's dataset is replaced. The files keep the old one until the next snapshot.
  void DatasetDiscarded() { Detach(); }
  // The dataset has less than the RDB file, so only a save that Redis would make may replace that.
  void AwaitRegularSave() { awaits_regular_save_ = true; }
  // Every 100 ms while a save runs that Redis would make too. A disk that is too slow for both is left to the save.
  void YieldToSave();
  // Pauses unless memory suffices for copies of a command of this size.
  void MakeRoomFor(size_t bytes);

  // ---- each loop iteration
  void Write(AofFeed::Caller caller) {
    if (is_attached_) WriteAttached(caller);
  }
  // Every 100 ms, and after a change of the configuration. `awaits_aof`: a new AOF has no base yet.
  void Cron(bool awaits_aof);

  // Ends the log and removes its files, on the disk thread.
  void Discard();

  size_t memory_bytes() const { return feed_ ? feed_->memory_bytes() : 0; }
  struct Figures {  // the part of INFO persistence
    std::string_view crash_log_status = "off";
    std::string crash_log_reason;
    uint64_t crash_log_bytes = 0, crash_log_pauses = 0;
  };
  Figures figures() const;

 private:
  struct Snapshot {
    std::string id;
    uint64_t file = 0;
    uint64_t logged = 0;  // bytes before it
  };
  struct Volume {
    DataFiles::State files;
    uint64_t free_bytes = 0;
    uint64_t last_file = 0;  // of those that exist; only measured while the log is not written
    bool is_file_missing = false;
  };

  void OnStream(std::string_view bytes, int64_t offset) override;
  void OnLocal(std::string_view bytes) override;
  void OnNewBeginning() override { positions_.OnNewHistory(); }
  bool HasRoomInMemory(size_t bytes);
  void WriteAttached(AofFeed::Caller caller);

  static std::optional<Volume> Measure(DataFiles& files, uint64_t open_file, bool waits);
  void MeasureSoon();
  void OnMeasured(Volume volume);
  uint64_t SnapshotBytes() const;
  uint64_t Room() const;
  std::string_view ReasonForOff() const;
  std::string_view Obstacle() const;
  bool IsLoadable() const;
  void Report();

  bool Attach();
  void BeginFile(std::string head);
  void AddSnapshot(const std::string& id, int64_t expired_at_ms);
  void Detach();
  void GiveUpRoom();

  EventLoop& loop_;
  DiskThread& disk_;
  Standby& standby_;
  DataFiles& files_;
  Services& services_;
  const config::Config& config_;
  ReplicationStream& stream_;

  std::optional<CrashLogFeed> feed_;  // from the start on, if the log can be wanted
  PositionRecorder positions_;
  bool is_in_memory_ = false;  // dir
  bool is_attached_ = false, has_files_ = false, awaits_aof_ = false, awaits_regular_save_ = false;
  std::deque<Snapshot> snapshots_;  // that the files continue up to now, oldest first
  uint64_t file_ = 0;               // the number of the last one
  uint64_t logged_ = 0, removed_ = 0, sealed_ = 0;
  uint64_t logged_max_ = 0;  // until the volume is measured again

  Volume volume_;
  uint64_t changes_of_files_ = 0;  // a measurement from before one of them is ignored
  bool is_measuring_ = false;
  int64_t measured_ms_ = 0, sealed_ms_ = 0;
  uint64_t logged_when_measured_ = 0;

  std::string pause_reason_, reported_;
  int64_t paused_ms_ = 0, retry_after_ms_ = 0, reported_ms_ = 0;
  uint64_t pauses_ = 0;
  bool was_behind_ = false;
  std::unique_ptr<DiskThread> thread_;  // last, so that it ends first
};

}  // namespace tessera
