// Chooses voters of which a majority outlives any one zone or host (`cluster-voters auto`). Values only.
//
// The primaries are not always such voters. Of four primaries in three zones, one zone has half. After a failover, a
// zone can have half of any number. So replicas vote too, or in place of some primaries.
//
// There are never fewer voters than primaries, up to kSpreadVotersMax, and the primaries come first. The cluster thus
// survives as many failed nodes as it does when the primaries vote.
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
  bool serves_slots = false, is_listed = false;
};

// Empty if the primaries should vote: no zone or host can ever have half of them, or no list would survive its loss.
// `is_outage`: voters are listed, and some nodes are down. Then the result is empty only for lack of nodes, because a
// return to listed voters would need every node.
VoterList SpreadVoters(std::vector<PossibleVoter> nodes, size_t primaries, bool is_outage);

}  // namespace tessera::cluster
