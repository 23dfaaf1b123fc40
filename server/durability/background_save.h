// One snapshot on its way into a file: made by a SnapshotJob, written and synced on the disk thread.
// Destroying it early gives the file up: a replaced file stays as it was, unless the replacing had begun
// (DiskThread::Drain tells when it is certain).
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "persistence/files/atomic_file.h"
#include "persistence/files/file_system.h"
#include "server/durability/snapshot_job.h"

namespace tessera {

class DiskThread;

class BackgroundSave {
 public:
  using Ended = std::function<void(const persistence::Status&)>;  // may destroy the save
  // Written beside `path` and renamed over it when complete.
  static std::unique_ptr<BackgroundSave> ToReplacedFile(DiskThread& disk, persistence::FileSystem& files,
                                                        const std::string& path, const std::string& temporary,
                                                        store::Keyspace& keyspace, const SnapshotOptions& options,
                                                        Ended ended);
  // Written and synced. The caller removes the file.
  static std::unique_ptr<BackgroundSave> ToNewFile(DiskThread& disk, persistence::FileSystem& files,
                                                   const std::string& path, store::Keyspace& keyspace,
                                                   const SnapshotOptions& options, Ended ended);
  // Written and synced; what becomes of the file is the caller's business.
  static std::unique_ptr<BackgroundSave> ToFile(DiskThread& disk, std::shared_ptr<persistence::File> file,
                                                store::Keyspace& keyspace, const SnapshotOptions& options,
                                                Ended ended);
  // A slice of work on the loop; true while more can be done at once.
  bool Step() { return job_->Step(); }
  // Hands a small snapshot to the disk thread at once. The file is then completed even if this object is destroyed.
  void Detach();
  bool has_file() const { return has_file_; }
  // Dropping it ends the save with an error.
  BufferHolder AsBufferHolder(std::string name) const;
  bool was_dropped() const { return was_dropped_; }
  uint64_t keys_done() const { return job_->keys_done(); }
  size_t held_bytes() const { return job_->held_bytes(); }
  size_t held_bytes_max() const { return job_->held_bytes_max(); }
  uint64_t keys_total() const { return job_->keys_total(); }

 private:
  // What the disk thread touches; it may outlive the save.
  struct Target {
    std::shared_ptr<persistence::File> file;
    std::optional<persistence::AtomicFile> replacing;
    persistence::Status status;  // disk thread only, until the end or `failed`
    size_t unsynced_bytes = 0;   // disk thread only
    std::atomic<bool> failed = false, given_up = false, is_syncing = false;

    void Write(const std::string& chunk, bool is_last);
  };
  BackgroundSave(DiskThread& disk, std::shared_ptr<Target> target, store::Keyspace& keyspace,
                 const SnapshotOptions& options, Ended ended);
  void OnFileCreated();
  void Write(std::string_view chunk);
  void End(const persistence::Status& status);

  DiskThread& disk_;
  std::shared_ptr<Target> target_;
  Ended ended_;
  bool has_file_ = true;
  bool is_detached_ = false, was_dropped_ = false;
  // The jobs of the disk thread do not own their chunks, so that a dropped save frees them even if the disk hangs.
  std::deque<std::shared_ptr<std::string>> unwritten_;
  std::shared_ptr<BackgroundSave*> self_;  // null inside once destroyed: late completions then do nothing
  std::unique_ptr<SnapshotJob> job_;

 public:
  ~BackgroundSave();
};

}  // namespace tessera
