// The data directory of `run`.
//
//   run.lock                   locked while a supervisor runs
//   run.port                   the shared port, for the tools
//   run.secret                 the join secret; it also shows that `run` has made the nodes' directories
//   node-N/                    the files of a node
//   node-N/memory-divisor      see memory_shares.h
//   node-N/damaged-TIME/       the data files that a replica could not load
//   removed-node/              the files of a node that has left, until they are deleted
#pragma once

#include <initializer_list>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "cluster/settings/state.h"
#include "cluster/shape/messages.h"
#include "persistence/files/posix_file_system.h"
#include "protocol/error.h"

namespace tessera::tools::supervisor {

inline constexpr const char* kClusterConfigFile = "nodes.conf";

std::string NameOfNode(int number);

class ClusterDirectory {
 public:
  explicit ClusterDirectory(std::string path) : path_(std::move(path)) {}

  // Creates and locks it. A directory with other data is refused.
  Error Open();

  Error SavePort(int port);
  // The shared port of the cluster that is running from here, or 0. It needs no Open.
  int PortIfRunning();

  std::string SecretPath() const;
  std::string NodePath(int number) const;
  std::set<int> NodeNumbers() const;
  Error AddNode(int number);
  // After a crash, either all files of the node remain or none.
  Error RemoveNode(int number);
  // Moves these files and directories of the node into a new directory. `place` is empty if there were none.
  Error SetAside(int number, std::initializer_list<std::string_view> names, std::string& place);

  std::string ReadNodeFile(int number, std::string_view name) const;  // empty if it is missing
  Error WriteNodeFile(int number, std::string_view name, std::string_view text);

  // Both as the first node has saved them. A shared option overrides the command line, unless `configured` is an edit.
  std::optional<cluster::shape::Shape> DeclaredShape() const;
  std::optional<std::string> SharedOption(std::string_view name,
                                          const std::optional<std::string>& configured = {}) const;

 private:
  cluster::settings::Saved SharedSettings() const;
  Error RefuseOtherData() const;
  Error SyncAllFiles() const;
  Error DeleteRemovedNode() const;

  const std::string path_;
  uint64_t live_since_ = 0;  // the temporary options of earlier runs have ended
  persistence::PosixFileSystem files_;
  std::unique_ptr<persistence::FileLock> lock_;
};

}  // namespace tessera::tools::supervisor
