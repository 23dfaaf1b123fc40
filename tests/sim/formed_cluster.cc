#include "tests/sim/formed_cluster.h"

#include <random>

#include "cluster/bus/keyring.h"
#include "cluster/membership/node_table.h"
#include "fmt/format.h"

namespace tessera::sim {

FormedCluster::FormedCluster(const std::vector<std::string>& ips, int primaries, uint64_t seed)
    : variables_(fmt::format("vars currentEpoch {} lastVoteEpoch 0\n", primaries)) {
  std::mt19937_64 random(seed);
  cluster::Keyring keyring;
  keyring.Draw(random, 1);
  std::vector<cluster::NodeId> ids;
  for (int node = 0; node < std::ssize(ips); ++node) {
    keyring.AddHolder(ids.emplace_back(cluster::RandomNodeId(random)));
    const int shard = node % primaries;
    const std::string duties = node == shard ? fmt::format("master - 0 0 {} connected {}-{}", shard + 1,
                                                           shard * cluster::kSlotCount / primaries,
                                                           (shard + 1) * cluster::kSlotCount / primaries - 1)
                                             : fmt::format("slave {} 0 0 {} connected", ids[shard].view(), shard + 1);
    lines_.push_back(
        {fmt::format("{} {}:6379@16379,,tls-port=0,shard-id={} ", ids[node].view(), ips[node], ids[shard].view()),
         duties + "\n"});
  }
  secret_ = keyring.Text();
}

std::string FormedCluster::NodesConf(int node) const {
  std::string text;
  for (const Line& line : lines_)
    text.append(line.before_flags).append(&line == &lines_[node] ? "myself," : "").append(line.from_flags);
  return text + variables_;
}

}  // namespace tessera::sim
