// How far a replica's copy belongs to its primary's history, as each of the two knows it. Values only.
//
// A replica outside the in-sync set may be the last copy of committed writes. But a greater offset does not show that:
// the replica may have missed a failover or a restart, and hold writes that were abandoned then. It would lack what was
// committed since. So its offset counts only up to the point at which the histories may have parted.
//
// The primary can fail before it has seen, or saved, that a replica follows it. The replica therefore reports that too.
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
  // The replica receives this primary's stream, so all that it has counts. Returns whether that is news to be saved.
  bool OnFollows(const NodeId& replica);
  // The primary goes on from `offset`, and the replica may have other writes after that.
  void PartAt(const NodeId& replica, ReplicationOffset offset);
  void Erase(const NodeId& replica) { ends_.erase(replica); }
  // This incarnation of the primary begins to write, after a promotion or a restart. It must be saved before a commit.
  void BranchAt(uint64_t incarnation) { branched_at_ = incarnation; }

  // Whether all that the primary has sent in this incarnation belongs to its present history.
  bool Includes(uint64_t incarnation) const { return branched_at_ && incarnation >= *branched_at_; }
  // 0 for a replica of which nothing is known.
  ReplicationOffset EndFor(const NodeId& replica) const;

  // nodes.conf
  void AppendVariables(std::string& text) const;
  bool ParseVariable(std::string_view name, std::string_view value);

 private:
  std::map<NodeId, ReplicationOffset> ends_;
  std::optional<uint64_t> branched_at_;
};

// On the replica. A primary's history can only part with a new incarnation.
class FollowedHistory {
 public:
  // Returns whether the replica has received its first data from this incarnation, which must be saved.
  bool Observe(uint64_t incarnation, Millis now, Millis last_io_ms);
  std::optional<uint64_t> incarnation() const { return followed_; }

  // nodes.conf
  void AppendVariables(std::string& text) const;
  bool ParseVariable(std::string_view name, std::string_view value);

 private:
  std::optional<uint64_t> followed_, latest_;
  Millis latest_since_ms_ = 0;
};

}  // namespace tessera::cluster
