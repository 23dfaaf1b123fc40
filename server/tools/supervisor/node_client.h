// The supervisor's connections to its nodes. It logs in as they do (config/supervision.h).
#pragma once

#include <map>

#include "server/tools/deployment/connection.h"
#include "server/tools/supervisor/cluster_directory.h"
#include "server/tools/supervisor/setup.h"

namespace tessera::tools::supervisor {

class NodeClient {
 public:
  NodeClient(const Setup& setup, const ClusterDirectory& directory) : setup_(setup), directory_(directory) {}

  // An error reply is an Error. The timeout is short, because the supervisor handles no signal meanwhile.
  Error Call(int number, std::initializer_list<std::string_view> command, Reply* reply = nullptr);

 private:
  Error PrepareTls(Connector& connector) const;
  Error Connect(int number);

  const Setup& setup_;
  const ClusterDirectory& directory_;
  std::map<int, Connection> connections_;
};

}  // namespace tessera::tools::supervisor
