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

}  // namespace

Placement PlacementOf(std::string_view zone, std::string_view host) { return {DigestOfName(zone), DigestOfName(host)}; }

VoterList SpreadVoters(std::vector<PossibleVoter> nodes, size_t primaries, bool is_outage) {
  // In a large cluster the list does not follow the failovers, because most primaries have no place in it anyway.
  const bool prefers_primaries = primaries <= kSpreadVotersMax;
  std::ranges::sort(nodes, {}, [prefers_primaries](const PossibleVoter& node) {
    return std::tuple(prefers_primaries && !node.serves_slots, !node.is_listed, node.id);
  });
  const size_t size_min = std::clamp(primaries, kClusterVotersMin, kSpreadVotersMax);
  const size_t size_max = std::min(nodes.size(), 2 * size_min + 1);
  const bool zones = Endangers(&Placement::zone, nodes, primaries),
             hosts = Endangers(&Placement::host, nodes, primaries);
  // A list that is spread over the zones may still have half of its voters on one host, if nodes lack a zone.
  std::vector<Domains> attempts;
  if (zones) attempts = {{&Placement::zone, &Placement::host}, {&Placement::zone}};
  if (hosts) attempts.push_back({&Placement::host});
  for (const Domains& domains : attempts)
    for (size_t size = size_min; size <= size_max; ++size)
      if (VoterList list = FirstSpread(nodes, size, domains); !list.empty()) return list;
  const size_t remaining = std::min(size_min, nodes.size());
  return is_outage && remaining >= kClusterVotersMin ? FirstSpread(nodes, remaining, {}) : VoterList();
}

}  // namespace tessera::cluster
