// A primary's knowledge of how far each replica's copy belongs to its own history. Values only.
//
// A replica outside the in-sync set may be the last copy of committed writes. But a greater offset does not show that:
// the replica may have missed a failover or a restart, and hold writes that were abandoned then. It would lack what was
// committed since. So its offset counts only up to the point at which the histories may have parted.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "cluster/base/types.h"

namespace tessera::cluster {

class SharedHistory {
 public:
  // The first two return whether anything has changed, and must be saved.
  // The replica receives this primary's stream, so all that it has counts.
  bool OnFollows(const NodeId& replica);
  // The primary goes on from `offset`, and the replica may have other writes after that.
  bool PartAt(const NodeId& replica, ReplicationOffset offset);
  void Erase(const NodeId& replica) { ends_.erase(replica); }

  // 0 for a replica of which nothing is known.
  ReplicationOffset EndFor(const NodeId& replica) const;

  // nodes.conf
  void AppendVariables(std::string& text) const;
  bool ParseVariable(std::string_view name, std::string_view value);

 private:
  std::map<NodeId, ReplicationOffset> ends_;
};

}  // namespace tessera::cluster
