#include "cluster/quorum.h"

#include "cluster/message.h"

namespace tessera::cluster {

bool VotersVoteAgain(std::span<NodeView* const> nodes) {
  return std::ranges::all_of(nodes, [](const NodeView* node) {
    return !Votes(*node) || node->is(kMyself | kPfail | kFail) || (node->abilities & kVotesAgain) != 0;
  });
}

}  // namespace tessera::cluster
