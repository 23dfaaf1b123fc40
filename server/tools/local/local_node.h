// A node that `up` has started on this machine. It is a daemon with a directory of its own, named after its port.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "server/tools/deployment/connection.h"

namespace tessera::tools {

inline constexpr int kBusPortOffset = 10000;

class LocalNode {
 public:
  LocalNode(const std::string& data_directory, int port);

  int port() const { return port_; }
  Address address() const { return {"127.0.0.1", static_cast<uint16_t>(port_)}; }
  const std::string& directory() const { return directory_; }

  bool IsInGroup() const;
  bool KnowsOtherNodes() const;  // by its files
  pid_t Pid() const;             // 0 if it is not running
  // Also sees a server in another container, or one whose pid file is lost.
  bool IsInUse() const;

  // Returns once the node listens.
  Error Start(const std::string& server, bool in_group, const std::vector<std::string>& options) const;
  // The last lines of its log, and where that is.
  std::string EndOfLog() const;

  Reply Call(std::initializer_list<std::string_view> command) const;
  status::Fields Info() const { return status::Fields::OfInfo(Call({"INFO"}).text); }
  status::Fields ClusterInfo() const { return status::Fields::OfInfo(Call({"CLUSTER", "INFO"}).text); }
  // Whether it is a primary, or a replica whose link is up.
  bool IsInSync() const;

 private:
  std::string PathOf(std::string_view name) const;
  std::string Read(std::string_view name) const;

  std::string directory_;
  int port_;
};

// An absolute path.
std::string DataDirectoryOf(const LocalArguments& arguments);
// Only those whose directories `up` has made, in the order of their ports.
std::vector<LocalNode> LocalNodesIn(const std::string& data_directory);
// The primary that all other members are in sync with, or null.
const LocalNode* SettledPrimaryOf(const std::vector<LocalNode>& group);

}  // namespace tessera::tools
