// Remembers the server's last starts in a file beside its RDB file, so that the status can show crashes and restarts.
// Each line is a Unix time, followed by " stopped" after a clean shutdown. The file is never synced, and the server
// runs without it if it cannot be used.
#pragma once

#include <memory>
#include <string>

#include "persistence/files/file_system.h"

namespace tessera {

class ActivityLog;

class RunRecord {
 public:
  // Adds this start to the file, and the restarts that the file shows to `log`.
  void Start(persistence::FileSystem& files, const std::string& dbfilename, int64_t unix_s, ActivityLog& log);
  // It may block, and may run on another thread.
  void MarkStopped();

 private:
  std::unique_ptr<persistence::FileLock> lock_;  // another server may use the same directory
  std::unique_ptr<persistence::File> file_;
};

}  // namespace tessera
