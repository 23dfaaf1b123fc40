// The ID by which tools recognise a server and its replicas. Unlike the replication ID, it outlasts restarts and
// failovers: a server keeps it in a file beside its RDB file, and a replica takes its primary's. A cluster needs none,
// because its nodes have lasting IDs. Owned by Replication; loop thread.
//
// The file also names the process that uses the ID. A second server in the directory takes the ID over when that
// process has ended, or at once if it cannot see that process. A lock would not do, because it can outlast its holder.
#pragma once

#include <string>
#include <string_view>

#include "persistence/files/file_system.h"

namespace tessera {

namespace config {
struct Config;
}
class DiskThread;

// A primary replies "+OK ID" to a REPLCONF that offers only this. The ID may be empty.
inline constexpr std::string_view kDeploymentIdCapability = "tessera-deployment-id";

class DeploymentId {
 public:
  DeploymentId(const config::Config& config, DiskThread& disk, persistence::FileSystem& files)
      : config_(config), disk_(disk), files_(files) {}

  void LoadIfSaved();
  // After the dataset is loaded: a start that fails must leave the directory as it was. If no ID can be read or saved,
  // the server has none of its own, because a restart would change it.
  void LoadOrCreate();
  // `id` is empty if the primary has none.
  void AdoptFromPrimary(const std::string& id);
  // Follows changes of dir and dbfilename, and the end of the other server.
  void Cron();
  void Save();

  // Empty if there is none.
  std::string_view Get(bool as_replica) const;

 private:
  const config::Config& config_;
  DiskThread& disk_;
  persistence::FileSystem& files_;
  std::string id_;
  std::string dir_, dbfilename_;  // where it was saved
  std::string other_server_;      // the process that was using the ID when the file was last read
  bool has_started_ = false;
  bool is_from_primary_ = false;
};

}  // namespace tessera
