// Counts nodes by zone and host, so that a node's closeness to many others takes constant time. Private to the planner.
#pragma once

#include <cstdint>
#include <string_view>
#include <unordered_map>

#include "cluster/shape/layout.h"

namespace tessera::cluster::shape {

class Crowd {
 public:
  explicit Crowd(const Members& members = {}) {
    for (const Member* member : members) Add(*member);
  }

  void Add(const Member& node) { Count(node, 1); }
  void Remove(const Member& node) { Count(node, -1); }

  // As Closeness() in layout.h, for a node that is not in the crowd, and for one that is.
  int64_t ClosenessOfOutsider(const Member& node) const { return Cost(node, 0); }
  int64_t ClosenessOfMember(const Member& node) const { return Cost(node, 1); }

 private:
  using Counts = std::unordered_map<std::string_view, int64_t>;

  void Count(const Member& node, int change) {
    if (!node.report->zone.empty()) zones_[node.report->zone] += change;
    if (!node.report->host.empty()) hosts_[node.report->host] += change;
  }

  int64_t Cost(const Member& node, int itself) const {
    const auto others = [itself](const Counts& counts, std::string_view place) {
      const auto found = counts.find(place);
      return found == counts.end() ? 0 : found->second - itself;
    };
    return others(zones_, node.report->zone) * kSameZoneCost + others(hosts_, node.report->host);
  }

  Counts zones_, hosts_;
};

}  // namespace tessera::cluster::shape
