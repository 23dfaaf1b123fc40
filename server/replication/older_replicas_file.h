// The file with the replicas that cannot store hash field expiry, so that a restarted server still knows them. It
// exists only while there is such a replica. Owned by Replicas; loop thread.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "persistence/files/file_system.h"

namespace tessera {

namespace config {
struct Config;
}
class DiskThread;

class OlderReplicasFile {
 public:
  using Endpoints = std::set<std::string>;

  OlderReplicasFile(const config::Config& config, DiskThread& disk, persistence::FileSystem& files)
      : config_(config), disk_(disk), files_(files) {}

  Endpoints Load();
  // Call it regularly. It writes only after a change of the endpoints or of the file's names, and after a failure.
  void Update(const Endpoints& endpoints, int64_t now_ms);

 private:
  using Paths = std::set<std::string>;
  struct Contents {
    Paths paths;  // each has the same text
    std::string text;
    bool operator==(const Contents&) const = default;
  };

  Paths CurrentPaths() const;

  const config::Config& config_;
  DiskThread& disk_;
  persistence::FileSystem& files_;
  Paths start_paths_;  // the next start uses them if it undoes a CONFIG SET
  Contents saved_;
  bool is_writing_ = false;
  int64_t retry_ms_ = 0;  // 0: the last write has succeeded
};

}  // namespace tessera
