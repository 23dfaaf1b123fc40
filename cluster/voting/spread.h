// Chooses voters of which a majority outlives any one zone or host (`cluster-voters auto`). Values only.
//
// The primaries are not always such voters. Of four primaries in three zones, one zone has half. After a failover, a
// zone can have half of any number.
//
// A cluster of n shards gets 2n - 1 voters where they fit. Any n - 1 nodes can then fail, in whichever roles. The
// primaries come first, so that they are a majority by themselves, and all replicas can fail too.
#pragma once

#include <string_view>
#include <vector>

#include "cluster/base/types.h"
#include "cluster/base/voters.h"

namespace tessera::cluster {

// With two voters the loss of either would stop both.
inline constexpr size_t kClusterVotersMin = 3;
// Every node renews its lease with half of the voters, and each change of the list sends it to all nodes.
inline constexpr size_t kSpreadVotersMax = 31;

Placement PlacementOf(std::string_view zone, std::string_view host);

struct PossibleVoter {
  NodeId id;
  Placement place;
  bool serves_slots = false, is_listed = false, is_reachable = true;
};

// Empty if the primaries should vote: no zone or host can ever have half of them, or no list would survive its loss.
// While one of the nodes is unreachable, a list that fits stays as it is, whatever the roles are.
// `is_outage`: voters are listed, and some nodes are down or stopping.
VoterList SpreadVoters(std::vector<PossibleVoter> nodes, size_t shards, bool is_outage);

}  // namespace tessera::cluster
