#include "cluster/membership/voting_rule.h"

namespace tessera::cluster {
namespace {

// The slots of a primary that hands over have no owner for a moment. That must not lower the majority.
bool PrimariesElect(const Quorum&, const std::set<NodeId>& votes, int most_needed) {
  return std::ssize(votes) >= most_needed;
}

bool ListedVotersElect(const Quorum& quorum, const std::set<NodeId>& votes, int) {
  return quorum.Count([&](const NodeView& voter) { return votes.contains(voter.id); }).reached();
}

constexpr VotingRule kPrimariesVote = {.noun = "primaries",
                                       .grants_leases = false,
                                       .awaits_slow_winner = false,
                                       .takeover_replaces_voters = false,
                                       .elects = PrimariesElect};
constexpr VotingRule kListedNodesVote = {.noun = "voters",
                                         .grants_leases = true,
                                         .awaits_slow_winner = true,
                                         .takeover_replaces_voters = true,
                                         .elects = ListedVotersElect};

}  // namespace

const VotingRule& RuleOf(const Voters& voters) { return voters.listed() ? kListedNodesVote : kPrimariesVote; }

}  // namespace tessera::cluster
