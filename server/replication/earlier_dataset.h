// Saves a replica's dataset in the background, before a primary that may have lost its data replaces it.
//
// There is one such copy, DBFILENAME.before-sync. The larger file stays, so that a primary that restarts again and
// again cannot displace the data from before its first restart. Loop thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "persistence/files/file_system.h"
#include "server/execution/services.h"

namespace tessera {

class BackgroundSave;
class DiskThread;
class ReplicationStream;

class EarlierDataset {
 public:
  EarlierDataset(DiskThread& disk, persistence::FileSystem& files, Services& services, const ReplicationStream& stream,
                 int64_t now_s);
  ~EarlierDataset();  // cancels an unfinished save
  EarlierDataset(const EarlierDataset&) = delete;

  static void Remove(DiskThread& disk, persistence::FileSystem& files, const config::Config& config);

  // Returns true while more can be done at once. The save fails after repl-timeout without progress.
  bool Step(int64_t now_ms);
  // Once this is false, the disk thread puts the copy in place before it runs any later job.
  bool is_saving() const { return save_ != nullptr; }

 private:
  void End(const persistence::Status& status);

  DiskThread& disk_;
  persistence::FileSystem& files_;
  const config::Config& config_;
  const std::string path_, temporary_;  // absolute, because CONFIG SET dir may come in between
  std::unique_ptr<BackgroundSave> save_;
  uint64_t progress_ = 0;
  int64_t progress_ms_ = 0;
};

}  // namespace tessera
