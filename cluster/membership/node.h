// One entry of the node table (node_table.h). Only the core writes it.
#pragma once

#include <optional>
#include <string>

#include "cluster/base/copy.h"
#include "cluster/base/types.h"
#include "cluster/membership/failure_reports.h"

namespace tessera::cluster {

// Instants are 0 if the event has not happened.
struct NodeView {
  // ---- these are read of every node at each tick, so they lie together
  uint16_t flags = 0;
  uint16_t abilities = 0;  // Ability bits, as last reported
  int slot_count = 0;
  bool in_voter_list = false, in_next_voter_list = false, votes_with_slots = true;  // see Votes()
  LinkId outbound = 0;                                                              // 0: none
  bool outbound_connected = false;
  // The node has connected to this one, so it knows it. Nodes from nodes.conf count as if they had. Otherwise a node
  // that was removed while it was down would introduce itself again.
  bool called = false;
  bool is_owed_meet = false;  // CLUSTER MEET has named it while its link was down
  // ping_sent_ms is 0 unless a ping awaits its answer.
  Millis created_ms = 0, ping_sent_ms = 0, pong_received_ms = 0, data_received_ms = 0, outbound_created_ms = 0;
  // When the last ping that it answered was sent. It cannot suspect this node until a node timeout later.
  Millis answered_ms = 0;
  Millis provisionally_answered_ms = 0;  // likewise, for a provisional pong
  Millis hung_up_ms = 0;                 // when it closed its link to this node; 0 once it has answered again
  bool gone = false;                     // the link to it was closed or refused, with no message or new link since
  Millis suspicion_sent_ms = 0;          // see SendSuspicions
  Millis introduced_ms = 0;              // when it last got a MEET because it had not connected
  Millis lost_since_ms = 0;              // since when there is no link to it
  Millis claim_ms = 0;                   // when `claim` was set
  bool lacks_majority = false;           // see Header
  Millis cut_off_since_ms = 0;           // see WatchCutOffPrimary

  NodeId id;
  FailureReports failure_reports;
  NodeId shard_id;
  std::string human_nodename;
  std::string zone;  // not saved, because Redis refuses a nodes.conf with it
  Endpoint endpoint;
  NodeId primary;  // of a replica
  Epoch config_epoch = 0;
  ReplicationOffset offset = 0;
  Copy copy;
  std::optional<SettledWrites> settled;  // as last reported, so it outlasts the node's restart
  bool serves = false;                   // by its last message, this Tessera primary accepts clients
  struct Loads {
    uint64_t process = 0;  // the latest
    Millis since_ms = 0;
    int deaths = 0;
    ReplicationOffset files_end = 0;  // 0 if the files record no offset
  };
  std::optional<Loads> loads;  // of this replica's primary, until that has loaded its files
  bool link_up = false;        // see Header
  uint64_t voters_version = 0;
  bool votes_again = false;                 // see VotesAgain()
  bool claims_slots = false;                // in its last message, whether or not it owns them in this table
  std::optional<FailoverOptions> failover;  // other servers do not report them
  std::optional<Placement> placement;
  MemberReport member;
  std::optional<SettingsReport> settings;
  bool volume_lost = false;  // a new, empty node answers in its place
  Millis fail_since_ms = 0;
  Millis doubted_ms = 0;      // when it last returned from a silence that may have made it a suspect
  bool has_no_doubt = false;  // of this node, in its last answer; see Header
  Millis vouched_ms = 0;      // when gossip last showed that another node reaches it
  Millis promoted_ms = 0;     // when this node learned that it has become a primary
  LinkId inbound = 0;
  Millis inbound_created_ms = 0;
  std::string internal_secret;        // with which a node of Redis 8 logs in at another; otherwise empty
  bool knows_only_hostnames = false;  // Redis 7.0 logs every other extension
  // ---- its address (core/addresses.cc)
  bool proven = false;            // it has proven the cluster's secret to this process
  bool ordered = false;           // the handshake was started by CLUSTER MEET on this node
  std::string other_ip;           // a second address, from which it connects and at which it answers
  Millis claim_answered_ms = 0;   // a pong from its known address, since `claim` was set
  Millis next_probe_ms = 0;       // by host name
  std::optional<Endpoint> claim;  // a reported new address; it is accepted unless the old one answers
  Millis refusal_noted_ms = 0;
  // ---- its process (core/clones.cc)
  uint64_t process = 0;  // the last one that answered at its address; 0 if that is unknown
  uint64_t questions_asked = 0, questions_answered = 0;
  bool rejects_this_process = false;  // it takes another process for this node
  SlotSet slots;                      // of a primary; last, so that its 2 KB do not separate the other fields

  bool is(uint16_t flag) const { return flags & flag; }
};

inline bool IsPrimary(const NodeView& node) { return node.is(kPrimary); }
inline uint32_t PriorityOf(const NodeView& node) { return node.failover ? node.failover->priority : 0; }
inline bool IsReplica(const NodeView& node) { return node.is(kReplica); }
inline bool Failed(const NodeView& node) { return node.is(kFail); }
inline bool Suspected(const NodeView& node) { return node.is(kPfail); }
inline bool InHandshake(const NodeView& node) { return node.is(kHandshake); }

// For log lines: the ID, and the name or address that an operator knows.
std::string NodeName(const NodeView& node);

}  // namespace tessera::cluster
