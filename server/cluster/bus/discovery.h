// Looks up addresses for the core: this node's own, and those of the seeds or of a group's members. The results arrive
// as events, usually later. Loop thread.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "cluster/core.h"
#include "server/config/config.h"
#include "server/net/resolver.h"

namespace tessera {

class Discovery {
 public:
  Discovery(Reactor& reactor, const config::Config& config, std::function<void(const cluster::Event&)> deliver)
      : config_(config), deliver_(std::move(deliver)), resolver_(reactor) {}

  // Delivers OwnAddress if `old` no longer belongs to this machine. Does nothing if `old` is empty.
  void CheckOwnAddress(const std::string& old);
  // Call it every second. Delivers OwnAddress if all nodes are on this machine, and a new address has replaced theirs.
  // It also replaces a provisional address when the machine gets a route to the earlier one.
  void FollowOwnAddress(const cluster::Core& core);
  // Delivers SeedsResolved for each name that has addresses.
  void ResolveSeeds();

 private:
  const config::Config& config_;
  const std::function<void(const cluster::Event&)> deliver_;
  Resolver resolver_;
  std::set<std::string> resolving_;
  std::vector<std::string> usual_addresses_;  // of this machine, when it last had this node's address
};

}  // namespace tessera
