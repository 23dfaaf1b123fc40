// The file system of a server. It keeps the record by which the next start chooses its files (data_record.h), and it
// never replaces an RDB file or an AOF that this server has not read without keeping it.
//
// The record is the file .DBFILENAME.runs. One server at a time locks and writes it, and that server also writes the
// crash log. Another one gets the lock with its first save after the holder has ended.
//
// Only the dir and the dbfilename of the start have a record. Any thread may call these functions. They block, so a
// running loop leaves them to the disk thread, which also keeps them in order with the changes of the files.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "persistence/aof/aof_log.h"
#include "persistence/files/file_system.h"
#include "protocol/error.h"
#include "server/config/config.h"
#include "server/durability/data_record.h"
#include "server/durability/locked_file.h"

namespace tessera {

// All but the ID. The times are by the clock of the volume, and 0 if the file is missing.
DataFile StatDataFile(const std::string& path);

class DataFiles final : public persistence::FileSystem {
 public:
  // Without Prepare, it keeps no record, and only passes the calls on to `volume`. Prepare replaces `aof`.
  explicit DataFiles(persistence::FileSystem& volume, persistence::AofPaths aof = {})
      : volume_(volume), aof_(std::move(aof)) {}

  // ---- start and stop
  // Chooses the names of the files (node_file_names.h). The process must be in dir. An error must stop the start.
  Error Prepare(config::Config& config);
  const std::string& rdb_path() const { return rdb_path_; }  // absolute
  // Whether dir and dbfilename are those of the start. It does not block.
  bool IsHome(const config::Config& config) const { return config.dir == dir_ && config.dbfilename == dbfilename_; }
  FoundFiles Find();
  struct Loaded {
    bool rdb = false, aof = false;
    bool continues_aof = false;
    bool overrules_rdb = false;  // the AOF was loaded although appendonly is off
  };
  void BeginRun(const FoundFiles& found, Loaded loaded, int64_t unix_s);
  void EndRun();
  void DirectoryReplaced();

  // ---- the RDB file
  struct State {
    bool has_lock = false, is_lock_taken = false;
    std::string rdb_id;       // empty if there is no file
    bool is_own_rdb = false;  // this server has loaded, saved or sent it, or has found none
  };
  // It records changes that leave the file this server's own. Without `waits`, there is no result while another thread
  // is in this object.
  std::optional<State> Look(bool waits);
  // A snapshot for dbfilename begins. `replaces_aof`: no AOF is being written. `is_received`: from the primary.
  void BeginSnapshot(bool replaces_aof, bool is_received = false);
  void NoteSentSnapshot(std::string id);

  // ---- the AOF
  // Its lock tells a replica that another server writes it (aof_sharing.h).
  enum class AofLock : uint8_t { kKeep, kTest, kTake, kRelease };
  // Returns whether no other server has the lock.
  bool ChangeAofLock(AofLock change);
  void SetAppendOnly(bool on);
  // This server has written its last bytes to the AOF. Later ones are another server's.
  void NoteClosedAof();
  // The AOF does not hold this server's data any more.
  void ForgetAof(bool as_replica = false);
  // Whether another server has appended to the AOF that this one has found.
  bool HasAofGrownSinceStart();
  // Call it before a new AOF replaces the one that is there.
  void KeepUnreadAof();

  // ---- FileSystem
  using Status = persistence::Status;
  template <typename T>
  using Result = persistence::Result<T>;
  Status Rename(const std::string& from, const std::string& to) override;
  Result<std::unique_ptr<persistence::File>> Open(const std::string& path, persistence::OpenMode mode) override {
    return volume_.Open(path, mode);
  }
  Status SyncDirectory(const std::string& directory) override { return volume_.SyncDirectory(directory); }
  Status Exchange(const std::string& one, const std::string& other) override { return volume_.Exchange(one, other); }
  Status Remove(const std::string& path) override { return volume_.Remove(path); }
  Result<std::vector<std::string>> List(const std::string& directory) override { return volume_.List(directory); }
  Result<uint64_t> FileSize(const std::string& path) override { return volume_.FileSize(path); }
  Status MakeDirectory(const std::string& directory) override { return volume_.MakeDirectory(directory); }
  Result<std::unique_ptr<persistence::FileLock>> Lock(const std::string& path) override { return volume_.Lock(path); }

 private:
  const DataFile& PresentRdb();
  bool IsOwn(const DataFile& rdb) const;
  bool IsAtHome() const;
  struct AofFiles {
    std::string digest;  // empty if there are none
    DataFile base;
    uint64_t bytes = 0;
    int64_t changed_ns = 0;
  };
  AofFiles IdentifyAof();
  bool HasLaterRdbThan(const std::string& snapshot);
  bool IsLater(const std::string& rdb, const std::string& other_rdb);
  persistence::Status GiveRdbItsName(const std::string& from);
  void KeepUnreadRdb();
  persistence::Status ReplaceRdb(const std::string& from);
  void WriteRecord();

  persistence::FileSystem& volume_;
  std::string dir_, dbfilename_, rdb_path_, working_directory_;
  persistence::AofPaths aof_;
  bool may_have_crash_log_ = false;

  std::mutex mutex_;  // for all that follows
  LockedFile record_file_, aof_lock_;
  DataRecord record_;
  bool is_running_ = false;
  DataFile present_rdb_;               // at the last look
  std::string found_rdb_, found_aof_;  // the ID and the digest at the start
  bool has_overruled_rdb_ = false;
  std::string read_aof_;  // the digest of an AOF whose data this server has
  bool has_written_aof_ = false, appends_ = false;
  bool has_yielded_as_replica_ = false;
  bool has_new_base_ = false;  // which the next manifest puts in force
  bool snapshot_replaces_aof_ = false, is_snapshot_received_ = false;
};

}  // namespace tessera
