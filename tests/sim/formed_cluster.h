// The files of a cluster that has already formed. A large run starts from them, because its nodes would spend most of
// the run on their handshakes.
#pragma once

#include <string>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::sim {

// Node n is a primary if n < primaries, and otherwise a replica of n % primaries. The slots are divided evenly.
class FormedCluster {
 public:
  FormedCluster(const std::vector<std::string>& ips, int primaries, uint64_t seed);

  std::string NodesConf(int node) const;
  const std::string& secret() const { return secret_; }

 private:
  struct Line {
    std::string before_flags, from_flags;
  };
  std::vector<Line> lines_;
  std::string variables_, secret_;
};

}  // namespace tessera::sim
