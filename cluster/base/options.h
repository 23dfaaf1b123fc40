// The options of the cluster core. Values only.
#pragma once

#include <string>
#include <vector>

#include "cluster/base/hash_prefixes.h"
#include "cluster/base/types.h"

namespace tessera::cluster {

inline constexpr Millis kForgetMs = 60000;  // how long CLUSTER FORGET keeps a node out by default, as in Redis

struct InSyncOptions {
  int target = 0;  // target-sync-replicas: 0 off, -1 all
  int min = 1;     // min-sync-replicas
};

struct GroupOptions {
  std::string name;                  // empty: the node belongs to a cluster
  std::vector<std::string> members;  // AskSeeds is answered with their addresses
  bool witness = false;
  uint16_t sentinel_port = 0, primary_port = 0;  // only passed on to the other members
};

// The cluster-* options of the configuration, plus what the node announces. May be replaced at run time (SetOptions).
struct Options {
  Millis node_timeout_ms = 15000;
  Millis ping_interval_ms = 0;  // 0 = half the node timeout, which is the most in any case: the lease lives by pongs
  int replica_validity_factor = 10;
  int migration_barrier = 1;
  int min_replicas_to_write = 0;
  bool allow_replica_migration = true;
  bool require_full_coverage = true;
  bool replica_no_failover = false;
  bool no_failover_if_empty = false;
  FailoverOptions failover;
  Millis forget_ms = kForgetMs;
  bool allow_reads_when_down = false;
  bool allow_pubsubshard_when_down = true;
  InSyncOptions in_sync;
  Millis repl_ping_replica_period_ms = 10000;  // for the data-age rule of elections
  Endpoint announced;               // ports as peers shall see them; ip empty = let peers learn it from the socket
  bool tls_cluster = false;         // the bus and the announced main port are the TLS ones
  std::string human_nodename;       // cluster-announce-human-nodename
  std::string zone;                 // availability-zone
  std::string host;                 // availability-host, or the ID of the kernel
  int preferred_endpoint_type = 0;  // 0 ip, 1 hostname, 2 unknown-endpoint
  bool has_seeds = false;           // AskSeeds is answered
  bool all_vote = false;            // cluster-voters all
  bool spreads_voters = false;      // cluster-voters auto, with a declared shape (voting/spread.h)
  bool has_shape = false;           // other nodes cannot make it forget a node that answers or owns slots
  bool abstains = false;            // this node asks to be left out of the listed voters
  bool has_databases = false;       // this node can hold keys in more than one database
  bool is_cache = false;            // it may evict any key, or has no persistence
  bool ignores_meet = false;        // a MEET message from an unknown node counts as a PING
  HashPrefixes hash_prefixes;       // for a node that belongs to no cluster yet; see Core::hash_prefixes
  GroupOptions group;

  bool in_group() const { return !group.name.empty(); }
};

}  // namespace tessera::cluster
