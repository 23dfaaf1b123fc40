// Everything in which the two rules for voting differ. By default the primaries that serve slots vote, as in Redis.
// Failover groups and `cluster-voters all` list their voters (base/voters.h).
#pragma once

#include <set>
#include <string_view>

#include "cluster/base/voters.h"
#include "cluster/membership/quorum.h"

namespace tessera::cluster {

struct VotingRule {
  std::string_view noun;  // for log lines
  // Each voter grants a shard's lease to one primary at a time (voting/lease.h).
  bool grants_leases;
  // A primary's own vote can decide the election of its replica. A manual failover then waits for the result.
  bool awaits_slow_winner;
  // Without a majority, CLUSTER FAILOVER TAKEOVER makes the reachable nodes the voters.
  bool takeover_replaces_voters;
  // `most_needed` is the greatest majority that the candidate has seen since it requested the votes.
  bool (*elects)(const Quorum& quorum, const std::set<NodeId>& votes, int most_needed);
};

const VotingRule& RuleOf(const Voters& voters);

}  // namespace tessera::cluster
