// Keeps a cluster from running transactions across shards, and from moving slots, while a backup starts its snapshots
// or reads the shards' offsets. The backup then contains each transaction wholly or not at all.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cluster/transactions/pause.h"
#include "server/tools/deployment/connection.h"

namespace tessera::tools {

class TransactionPause {
 public:
  using Pause = cluster::transactions::Pause;
  using Nodes = std::map<std::string, Connection*>;  // by node ID
  explicit TransactionPause(Pause::Kind kind) : kind_(kind) {}

  // A node ends the pause by itself when its connection closes. The code is kTryAgain if a later attempt may succeed.
  Error Begin(const Nodes& nodes);
  bool is_on() const { return !paused_.empty(); }
  const std::string& warning() const { return warning_; }  // empty unless the user may not pause
  // Returns whether the pause has lasted on all nodes.
  bool End();

 private:
  Error Fail(const Connection& node, const Reply& reply);

  const Pause::Kind kind_;
  std::map<std::string, std::string> shard_ids_;  // by node ID
  std::vector<Connection*> paused_;
  std::string warning_;
};

}  // namespace tessera::tools
