// One entry of the node table (node_table.h). Only the core writes it.
#pragma once

#include <optional>
#include <string>

#include "cluster/base/copy.h"
#include "cluster/base/types.h"
#include "cluster/membership/failure_reports.h"

namespace tessera::cluster {

// What this node knows of one node (itself included).
struct NodeView {
  // ---- read of every node ten times a second, and so beside each other
  uint16_t flags = 0;
  uint16_t abilities = 0;  // Ability bits, as last told
  int slot_count = 0;
  bool in_voter_list = false, in_next_voter_list = false, votes_with_slots = true;  // see Votes()
  LinkId outbound = 0;                                                              // 0 = none
  bool outbound_connected = false;
  // By a link of its own: it knows this node. Nodes of nodes.conf count as if they had, for who was removed from the
  // cluster while this process was down is not to come back by itself.
  bool called = false;
  // ping_sent_ms: 0 = no ping is waiting for its pong.
  Millis created_ms = 0, ping_sent_ms = 0, pong_received_ms = 0, data_received_ms = 0, outbound_created_ms = 0;
  // When the last ping that it answered had left: before that plus the node timeout it cannot take us for failing.
  Millis answered_ms = 0;
  Millis hung_up_ms = 0;     // when it ended its link to us; 0 = has answered since
  bool gone = false;         // our link to it was ended or refused; no word and no new link since
  Millis introduced_ms = 0;  // when it was last told of this node for lack of a call
  Millis lost_since_ms = 0;  // without a link of ours; 0 = connected
  Millis claim_ms = 0;       // when it was last said to be elsewhere, see `claim`

  NodeId id;
  NodeId shard_id;
  std::string human_nodename;
  Endpoint endpoint;
  NodeId primary;  // when a replica
  Epoch config_epoch = 0;
  ReplicationOffset offset = 0;
  Copy copy;
  uint64_t voters_version = 0;
  bool claims_slots = false;  // in its last message, whether or not they are its own here
  MemberReport member;
  bool volume_lost = false;  // a new, empty node answers in its place
  Millis fail_since_ms = 0;
  Millis promoted_ms = 0;  // when this node learned that it has become a primary
  SlotSet slots;           // only for primaries
  LinkId inbound = 0;
  Millis inbound_created_ms = 0;
  std::string internal_secret;        // by which nodes of Redis 8 know each other as clients; empty: of another make
  bool knows_only_hostnames = false;  // of extensions: Redis 7.0 logs every other one
  FailureReports failure_reports;
  // ---- how sure we are of its address (addresses.cc)
  bool proven = false;            // knew the cluster's secret since this process runs
  bool ordered = false;           // in handshake because an operator said MEET here
  std::string other_ip;           // calls from there too, and answers there
  Millis claim_answered_ms = 0;   // a pong from where we know it, since the claim below
  Millis next_probe_ms = 0;       // by name
  std::optional<Endpoint> claim;  // it is said to be there now; settled a moment later, should the old place not answer
  Millis refusal_noted_ms = 0;
  bool is(uint16_t flag) const { return flags & flag; }
};

inline bool IsPrimary(const NodeView& node) { return node.is(kPrimary); }
inline bool IsReplica(const NodeView& node) { return node.is(kReplica); }
inline bool Failed(const NodeView& node) { return node.is(kFail); }
inline bool Suspected(const NodeView& node) { return node.is(kPfail); }
inline bool InHandshake(const NodeView& node) { return node.is(kHandshake); }

// For log lines: the ID, and the name or address that an operator knows.
std::string NodeName(const NodeView& node);

}  // namespace tessera::cluster
