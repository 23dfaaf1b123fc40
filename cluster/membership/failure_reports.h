// The nodes that report one node as unreachable. A report stays valid for two node timeouts.
#pragma once

#include <map>

#include "cluster/base/types.h"

namespace tessera::cluster {

class FailureReports {
 public:
  // False if this only renews an earlier report.
  bool Add(const NodeId& reporter, Millis now) { return reported_ms_.insert_or_assign(reporter, now).second; }
  void Remove(const NodeId& reporter) { reported_ms_.erase(reporter); }
  bool Has(const NodeId& reporter) const { return reported_ms_.contains(reporter); }
  int size() const { return static_cast<int>(reported_ms_.size()); }  // with outdated ones

  // Drops the outdated reports and returns how many are left.
  int Expire(Millis now, Millis node_timeout_ms) {
    std::erase_if(reported_ms_, [&](const auto& report) { return now - report.second > 2 * node_timeout_ms; });
    return static_cast<int>(reported_ms_.size());
  }

 private:
  std::map<NodeId, Millis> reported_ms_;
};

}  // namespace tessera::cluster
