#include "cluster/membership/quorum.h"

#include "cluster/bus/message.h"

namespace tessera::cluster {

void MarkVoter(NodeView& node, const Voters& voters) {
  node.in_voter_list = std::ranges::binary_search(voters.list, node.id);
  node.in_next_voter_list = voters.next && std::ranges::binary_search(*voters.next, node.id);
  node.votes_with_slots = voters.counts_primaries();
}

bool VotersVoteAgain(NodeSpan nodes) {
  return std::ranges::all_of(nodes, [](const NodeView* node) {
    return !Votes(*node) || node->is(kMyself | kPfail | kFail) || (node->abilities & kVotesAgain) != 0;
  });
}

}  // namespace tessera::cluster
