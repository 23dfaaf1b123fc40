// A private directory in $TMPDIR for files on their way to or from an object store.
#pragma once

#include <memory>
#include <string>

#include "persistence/files/file_system.h"
#include "server/tools/remote/object_store.h"

namespace tessera::tools {

class StagingDirectory {
 public:
  StagingDirectory() = default;
  ~StagingDirectory();
  StagingDirectory(const StagingDirectory&) = delete;

  // The destructor deletes it. If the process is killed, the next one that opens such a directory does.
  Error OpenTemporary();
  // Deletes the temporary directories of processes that have ended.
  static void RemoveAbandoned() { static_cast<void>(StagingDirectory().OpenTemporary()); }
  // It outlasts the process, so that the next one for this store can resume.
  Error OpenFor(const ObjectStore& store);

  const std::string& path() const { return path_; }

 private:
  std::string path_;
  std::unique_ptr<persistence::FileLock> lock_;  // of a temporary one
};

}  // namespace tessera::tools
