// The state of a failover group as sentinel-port and primary-port need it: a plain value, copied from the cluster core.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/types.h"

namespace tessera {

struct GroupView {
  struct Member {
    std::string id;
    std::string ip;  // as other nodes reach it
    // As clients reach it.
    std::string host, ipv6_host;
    uint16_t port = 0, tls_port = 0;
    uint16_t sentinel_port = 0, primary_port = 0;  // 0 = none
    bool self = false, witness = false;
    bool down = false;             // this node suspects it
    bool failed = false;           // a majority does
    bool follows_primary = false;  // it replicates from the present primary
    bool synchronised = false;
    bool electable = true;
    int64_t offset = 0;
    int64_t silent_ms = 0;  // since its last reply

    const std::string& HostFor(cluster::Audience client) const { return client.ipv6 ? ipv6_host : host; }
    uint16_t PortFor(cluster::Audience client) const {
      return (client.tls && tls_port != 0) || port == 0 ? tls_port : port;
    }
  };

  std::string name;
  std::vector<Member> members;  // this node included
  std::string primary_id;       // the last known one; empty until there has been one
  uint64_t epoch = 0;           // of the primary
  int64_t node_timeout_ms = 0;
  int quorum = 0, reachable_voters = 0;
  bool has_majority = false;  // otherwise the others may have elected a primary that this node does not know
  bool serves = false;        // this node is the primary and accepts commands
  bool failover_in_progress = false;
  int64_t primary_since_ms = 0;  // monotonic
  int64_t primary_age_ms = 0;

  const Member* Find(std::string_view id) const {
    const auto found = std::ranges::find(members, id, &Member::id);
    return found == members.end() ? nullptr : &*found;
  }
  const Member* primary() const { return Find(primary_id); }
  // The primary, unless this node has reason to doubt that it works.
  const Member* working_primary() const {
    const Member* member = primary();
    return member != nullptr && has_majority && !member->down ? member : nullptr;
  }
  bool IsReplica(const Member& member) const { return !member.witness && member.id != primary_id; }
  bool IsOtherSentinel(const Member& member) const { return !member.self && member.sentinel_port != 0; }
};

struct Services;
// The node must be in a group.
GroupView ViewOfGroup(const Services& services, const GroupView& previous, int64_t now_ms);

}  // namespace tessera
