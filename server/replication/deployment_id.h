// The ID by which tools recognise a server and its replicas. Unlike the replication ID, it outlasts restarts and
// failovers: a server keeps it in a file beside its RDB file, and a replica takes its primary's. A cluster needs none,
// because its nodes have lasting IDs. Owned by Replication; loop thread.
#pragma once

#include <memory>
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

  // Reads or creates the file. If that fails, the server has no ID of its own, because a restart would change it.
  void LoadIfSaved();
  // After the dataset is loaded: a start that fails must leave the directory as it was.
  void LoadOrCreate();
  // `id` is empty if the primary has none.
  void AdoptFromPrimary(const std::string& id);
  // Follows changes of dir and dbfilename.
  void Cron();
  void Save();

  // Empty if there is none.
  std::string_view Get(bool as_replica) const { return as_replica && !is_from_primary_ ? std::string_view() : id_; }

 private:
  using Lock = std::unique_ptr<persistence::FileLock>;

  const config::Config& config_;
  DiskThread& disk_;
  persistence::FileSystem& files_;
  std::string id_;
  std::string dir_, dbfilename_;  // where it was saved
  // Keeps another server with the same directory from taking the ID. After Load, only the disk thread uses the lock.
  std::shared_ptr<Lock> lock_;
  bool is_from_primary_ = false;
};

}  // namespace tessera
