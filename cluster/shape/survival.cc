#include "cluster/shape/survival.h"

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <utility>

namespace tessera::cluster::shape {
namespace {

// With fewer zones or hosts, one of them has half of the voters.
constexpr int kPlacesForMajority = 3;

using PlaceField = std::string Report::*;  // the zone or the host

// How far the staying nodes are from surviving the loss of a zone, or of a host. A node that names none counts as
// having one of its own.
class Shortfall {
 public:
  Shortfall(PlaceField field, const Members& staying, const Shape& shape)
      : field_(field), nodes_max_(shape.shards * shape.replicas) {
    for (const Member* member : staying) Count(*member, 1);
  }

  int value() const { return excess_ + std::max(0, kPlacesForMajority - places_); }

  bool CouldGainBy(const Member& spare) const {
    const auto found = nodes_.find((*spare.report).*field_);
    const int nodes = found == nodes_.end() ? 0 : found->second;
    return (excess_ > 0 && nodes < nodes_max_) || (places_ < kPlacesForMajority && nodes == 0);
  }

  void Count(const Member& member, int change) {
    const std::string& place = (*member.report).*field_;
    if (place.empty()) {
      places_ += change;
      return;
    }
    int& nodes = nodes_[place];
    const int before = std::exchange(nodes, nodes + change);
    places_ += std::min(nodes, 1) - std::min(before, 1);
    excess_ += std::max(nodes, nodes_max_) - std::max(before, nodes_max_);
  }

 private:
  const PlaceField field_;
  const int nodes_max_;  // with more in one place, some shard has no copy elsewhere
  std::map<std::string_view, int> nodes_;
  int places_ = 0, excess_ = 0;
};

}  // namespace

bool IsConfined(const Members& copies, const Members& nodes) {
  return !copies.empty() && std::ranges::any_of(std::array{&Report::zone, &Report::host}, [&](PlaceField field) {
    const std::string& place = (*copies.front()->report).*field;
    const auto is_there = [&](const Member* member) { return (*member->report).*field == place; };
    return !place.empty() && std::ranges::all_of(copies, is_there) && !std::ranges::all_of(nodes, is_there);
  });
}

void ExchangeForSurvival(Members& staying, const Members& candidates, const Shape& shape,
                         const std::function<bool(const Member& spare, const Member& member)>& may_replace) {
  if (shape.replicas == 0 || staying.size() == candidates.size()) return;
  Shortfall zones(&Report::zone, staying, shape), hosts(&Report::host, staying, shape);
  const auto exchange = [&](const Member& leaving, const Member& joining) {
    for (Shortfall* shortfall : {&zones, &hosts}) {
      shortfall->Count(leaving, -1);
      shortfall->Count(joining, 1);
    }
    return std::pair(zones.value(), hosts.value());
  };
  std::set<const Member*> stays(staying.begin(), staying.end());
  for (const Member* spare : candidates) {
    if (stays.contains(spare) || !(zones.CouldGainBy(*spare) || hosts.CouldGainBy(*spare))) continue;
    std::pair lowest(zones.value(), hosts.value());
    const Member* replaced = nullptr;
    for (auto candidate = candidates.rbegin(); candidate != candidates.rend(); ++candidate) {
      const Member* member = *candidate;
      if (!stays.contains(member) || !may_replace(*spare, *member)) continue;
      if (const std::pair shortfall = exchange(*member, *spare); shortfall < lowest) {
        lowest = shortfall;
        replaced = member;
      }
      exchange(*spare, *member);
    }
    if (replaced == nullptr) continue;
    exchange(*replaced, *spare);
    stays.erase(replaced);
    stays.insert(spare);
  }
  staying = candidates;
  std::erase_if(staying, [&stays](const Member* member) { return !stays.contains(member); });
}

}  // namespace tessera::cluster::shape
