#include "cluster/voting/spread.h"

#include <algorithm>
#include <map>
#include <tuple>

namespace tessera::cluster {
namespace {

// With fewer, the loss of the largest takes the majority with it.
constexpr size_t kDomainsMin = 3;

using Domain = uint64_t Placement::*;  // zones or hosts
using Domains = std::vector<Domain>;

// FNV-1a, because all nodes must compute the same digest.
uint64_t DigestOfName(std::string_view name) {
  uint64_t digest = 0xcbf29ce484222325;
  for (const unsigned char byte : name) digest = (digest ^ byte) * 0x100000001b3;
  return name.empty() ? 0 : digest | 1;
}

size_t Minority(size_t voters) { return voters == 0 ? 0 : (voters - 1) / 2; }

// Whether a failover can give one of several zones, or hosts, half of the primaries.
bool Endangers(Domain domain, const std::vector<PossibleVoter>& nodes, size_t primaries) {
  std::map<uint64_t, size_t> sizes;
  for (const PossibleVoter& node : nodes)
    if (node.place.*domain != 0) ++sizes[node.place.*domain];
  const auto is_large = [primaries](const auto& entry) { return entry.second > Minority(primaries); };
  return sizes.size() >= kDomainsMin && std::ranges::any_of(sizes, is_large);
}

// The first `size` nodes of which each of the domains has only a minority. Empty if there are too few.
VoterList FirstSpread(const std::vector<PossibleVoter>& nodes, size_t size, const Domains& domains) {
  VoterList list;
  std::map<std::pair<size_t, uint64_t>, size_t> chosen;  // by the index of the domain, and the zone or host
  for (const PossibleVoter& node : nodes) {
    bool fits = true;
    for (size_t i = 0; i < domains.size(); ++i)
      fits &= node.place.*domains[i] == 0 || chosen[{i, node.place.*domains[i]}] < Minority(size);
    if (!fits) continue;
    for (size_t i = 0; i < domains.size(); ++i) ++chosen[{i, node.place.*domains[i]}];
    list.push_back(node.id);
    if (list.size() == size) return list;
  }
  return {};
}

// The largest list of an odd size. Another voter would only raise the majority.
VoterList LargestSpread(const std::vector<PossibleVoter>& nodes, size_t shards, const Domains& domains) {
  const size_t size_min = std::clamp(shards, kClusterVotersMin, kSpreadVotersMax);
  const size_t size_max = std::clamp(2 * shards, kClusterVotersMin + 1, kSpreadVotersMax + 1) - 1;
  for (size_t size = size_max; size >= size_min; size -= 2)
    if (VoterList list = FirstSpread(nodes, size, domains); !list.empty()) return list;
  return {};
}

// Of two zones, one must have the majority. That is to be the one whose loss the primaries would not survive either.
std::vector<PossibleVoter> WithoutMainZone(std::vector<PossibleVoter> nodes) {
  std::map<uint64_t, std::pair<size_t, size_t>> weights;  // the primaries and the nodes of each zone
  for (const PossibleVoter& node : nodes) {
    weights[node.place.zone].first += node.serves_slots ? 1 : 0;
    ++weights[node.place.zone].second;
  }
  const uint64_t main = std::ranges::max_element(weights, {}, [](const auto& entry) { return entry.second; })->first;
  for (PossibleVoter& node : nodes)
    if (node.place.zone == main) node.place.zone = 0;
  return nodes;
}

}  // namespace

Placement PlacementOf(std::string_view zone, std::string_view host) { return {DigestOfName(zone), DigestOfName(host)}; }

VoterList SpreadVoters(std::vector<PossibleVoter> nodes, size_t shards, bool is_outage) {
  // In a large cluster the list does not follow the failovers, because most primaries have no place in it anyway.
  const bool follows_roles = shards <= kSpreadVotersMax && std::ranges::all_of(nodes, &PossibleVoter::is_reachable);
  std::ranges::sort(nodes, {}, [follows_roles](const PossibleVoter& node) {
    return std::tuple(follows_roles && !node.serves_slots, !node.is_listed, !node.is_reachable, !node.serves_slots,
                      node.id);
  });
  constexpr Domain kZone = &Placement::zone, kHost = &Placement::host;
  VoterList list;
  if (Endangers(kZone, nodes, shards)) {
    list = LargestSpread(nodes, shards, {kZone, kHost});
    if (list.empty()) list = LargestSpread(nodes, shards, {kZone});
  }
  if (list.empty() && Endangers(kHost, nodes, shards)) {
    list = LargestSpread(WithoutMainZone(nodes), shards, {kZone, kHost});
    if (list.empty()) list = LargestSpread(nodes, shards, {kHost});
  }
  // One or two primaries could not fail over at all.
  if (list.empty() && is_outage && shards < kClusterVotersMin) list = LargestSpread(nodes, shards, {});
  return list;
}

}  // namespace tessera::cluster
