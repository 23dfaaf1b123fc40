// The latest forks of a shard's replication history. They prove that one copy has all writes of another, even across
// several failovers and restarts. Values only.
//
// A copy's replication ID is stored with its data, and a fork stays true for ever. So no write has to wait until a fork
// is saved or passed on: a fork that is lost only takes a proof away.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/history.h"

namespace tessera::cluster {

class Lineage {
 public:
  // Returns whether forks() has changed. Nodes that exchange their forks end up with the same ones.
  bool Add(HistoryFork fork);
  const std::vector<HistoryFork>& forks() const { return forks_; }

  // Whether `longer` is known to have all writes of `shorter`, and more.
  bool Extends(HistoryPoint longer, HistoryPoint shorter) const;

  // nodes.conf
  void AppendVariables(std::string& text) const;
  bool ParseVariable(std::string_view name, std::string_view value);

 private:
  std::vector<HistoryFork> forks_;  // the latest first
};

}  // namespace tessera::cluster
