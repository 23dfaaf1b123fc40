// How far a replica's copy belongs to its primary's history, as each of the two knows it. Values only.
//
// A replica outside the in-sync set may be the last copy of committed writes. But a greater offset does not show that:
// the replica may have missed a failover or a restart, and hold writes that were abandoned then. It would lack what was
// committed since. So its offset counts only up to the point at which the histories may have parted.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/base/types.h"

namespace tessera::cluster {

// On the primary.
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

// On the replica, for an election without the primary. A primary's history can only part with a new incarnation.
class FollowedHistory {
 public:
  // Returns whether the replica has received its first data from this incarnation, which must be saved.
  bool Observe(uint64_t incarnation, Millis now, Millis last_io_ms);
  bool IsOf(uint64_t incarnation) const { return followed_ == incarnation; }

  // nodes.conf
  void AppendVariables(std::string& text) const;
  bool ParseVariable(std::string_view name, std::string_view value);

 private:
  std::optional<uint64_t> followed_, latest_;
  Millis latest_since_ms_ = 0;
};

}  // namespace tessera::cluster
