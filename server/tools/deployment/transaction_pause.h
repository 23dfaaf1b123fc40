// Keeps a cluster from running transactions across shards, and from moving slots, while a backup starts its snapshots.
// The backup then contains each transaction wholly or not at all. A cluster without a proxy-port needs no pause.
#pragma once

#include <string>
#include <vector>

#include "server/tools/deployment/primaries.h"

namespace tessera::tools {

class TransactionPause {
 public:
  // A node ends the pause by itself when its connection closes. `obstacle` is set if a later attempt may succeed.
  Error Begin(Primaries& primaries, std::string& obstacle);
  bool is_on() const { return !paused_.empty(); }
  const std::string& warning() const { return warning_; }  // empty if there is none
  // Returns whether the pause has lasted on all nodes.
  bool End();

 private:
  std::vector<Connection*> paused_;
  std::string warning_;
};

}  // namespace tessera::tools
