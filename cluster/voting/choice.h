// Works out which voters a cluster should have (`cluster-voters auto` and `all`). Pure functions of the view.
//
// The choice depends on the members and their places. A node that is merely unreachable from here stays a voter, so
// nodes with different views do not undo each other's changes. A voter loses its place in two ways:
//
//   absent    A majority has marked it FAIL, and no node has reached it for kAbsentTimeouts node timeouts. With
//             `cluster-voters all`, the last three voters stay.
//   stopping  It shuts down, and the other voters would be no majority. It waits for that change (departure.h).
#pragma once

#include <optional>

#include "cluster/membership/view.h"

namespace tessera::cluster {

inline constexpr int kAbsentTimeouts = 4;

// The list to change to, which may be the present one. An empty list stands for the primaries. Nothing if this node
// knows too little to choose. `adopted_ms` is when it adopted the present list.
std::optional<VoterList> ChooseVoters(const ClusterView& view, Millis adopted_ms);

}  // namespace tessera::cluster
