// A primary that restarts may have less data than a replica: it ran without files, its disk was failing, or the power
// failed. It would empty that replica with the next full synchronisation. So it first compares:
//
//   1. It loads its files. It serves no client and accepts no replica. If that takes long, it tries to hand over
//      meanwhile (failover/restart_hand_over.h).
//   2. Each replica reports its copy on the bus (copy.h).
//   3. If a replica has more, the primary asks it to take over, and follows it afterwards. Otherwise it resumes.
//
// A replica that has restarted too counts only against a primary that loaded nothing. An operator who restores a backup
// stops all nodes and replaces the primaries' files, and the replicas' newer files must not undo that.
//
// In a failover group, a primary that has kept no data also waits for members that cannot be reached (group.h).
//
// A primary that resumes although a replica may have more starts a second history. It then skips far ahead in its
// offsets, so that the abandoned history never looks longer in a later comparison or election.
#pragma once

#include <map>

#include "cluster/membership/view.h"

namespace tessera::cluster {

inline constexpr ReplicationOffset kOffsetsSkipped = ReplicationOffset{1} << 40;  // more than any restart loses

struct CopyComparison {
  const NodeView* longer = nullptr;  // the replica that should take over
  bool all_answered = true;
  bool answer_expected = false;  // from a replica that has not answered yet, and may have more
  bool will_follow = false;      // a node of the shard does not know yet that this node was promoted
  bool histories_part = false;   // if the primary resumes now
};

// The flags alone may be outdated: they are loaded from nodes.conf, and only a pong clears them.
bool IsOutOfReach(const ClusterView& view, const NodeView& node);

// Whether a node without slots has not answered yet, and still may. It may have become a replica of this node, or have
// recovered from a failure, after the last save of nodes.conf.
bool MayHaveUnlistedReplica(const ClusterView& view);

CopyComparison CompareWithReplicas(const NodeView& primary, const LoadedFiles& files,
                                   const std::map<NodeId, NodeView>& nodes);

}  // namespace tessera::cluster
