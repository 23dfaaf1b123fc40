// The configuration in effect, as plain values that code reads directly: config.port, config.appendfsync.
// A member is named like its option with '_' for '-'. Sizes are bytes; times are seconds unless the option's name or a
// comment says otherwise. How an option is spelled, bounded and written back is its row's business (option.h). Options
// that nothing asks for have no member: their text is kept in `inert`.
//
// Owned by Options; changes only on the execution thread, in CONFIG SET or in the few commands that are configuration
// too (REPLICAOF).
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tessera::config {

enum class DisklessLoad : uint8_t { kDisabled, kOnEmptyDb, kSwapDb, kFlushDb, kFlushBeforeLoad };
enum class AppendFsync : uint8_t { kNo, kAlways, kEverySec };
enum class OomScoreAdj : uint8_t { kNo, kRelative, kAbsolute };
enum class LogLevel : uint8_t { kDebug, kVerbose, kNotice, kWarning, kNothing };
enum class LogFormat : uint8_t { kLegacy, kLogfmt, kJson };
enum class LogTimestamp : uint8_t { kLegacy, kIso8601, kMilliseconds };
enum class PropagationErrors : uint8_t { kIgnore, kPanic, kPanicOnReplicas };
enum class Supervised : uint8_t { kNo, kAuto, kSystemd, kUpstart };
enum class MaxmemoryPolicy : uint8_t {
  kVolatileLru,
  kVolatileLfu,
  kVolatileRandom,
  kVolatileTtl,
  kAllKeysLru,
  kAllKeysLfu,
  kAllKeysRandom,
  kNoEviction,
  kVolatileLrm,
  kAllKeysLrm,
  kVolatileAdaptive,
  kAllKeysAdaptive,
};
constexpr bool EvictsOnlyVolatile(MaxmemoryPolicy policy) {
  using enum MaxmemoryPolicy;
  return policy <= kVolatileTtl || policy == kVolatileLrm || policy == kVolatileAdaptive;
}
constexpr bool EvictsAnyKey(MaxmemoryPolicy policy) {
  return policy != MaxmemoryPolicy::kNoEviction && !EvictsOnlyVolatile(policy);
}
// Who may use a guarded feature.
enum class Allowed : uint8_t { kNo, kYes, kLocal };
enum class ClusterVoters : uint8_t { kAuto, kPrimaries, kAll };
enum class MetricsLogin : uint8_t { kNo, kYes, kAuto };
enum class ProtectedMode : uint8_t { kNo, kYes, kAuto };
enum class NoFailover : uint8_t { kNo, kYes, kIfEmpty };
enum class PipelineOrder : uint8_t { kKeys, kHandOffs, kAll };
enum class EndpointType : uint8_t { kIp, kHostname, kUnknown };
// Whether clients have to show a certificate; the cluster's nodes always do.
enum class TlsAuthClients : uint8_t { kNo, kYes, kOptional };
// What in a client's certificate names the user that it is logged in as.
enum class CertifiedUser : uint8_t { kNobody, kCommonName, kUri };

// What CLUSTER SLOT-STATS tells of a slot besides its keys, or-ed.
enum SlotStatsFlag : uint8_t { kSlotTime = 1, kSlotTraffic = 2, kSlotMemory = 4 };

// shutdown-on-sigint and shutdown-on-sigterm, or-ed; 0 is the default behaviour.
enum ShutdownFlag : uint8_t {
  kShutdownSave = 1,
  kShutdownNoSave = 2,
  kShutdownNow = 4,
  kShutdownForce = 8,
  kShutdownSafe = 16,
  kShutdownFailover = 32
};

// notify-keyspace-events, or-ed. kNotifyAll is what the letter A stands for.
enum NotifyFlag : uint32_t {
  kNotifyKeyspace = 1 << 0,
  kNotifyKeyevent = 1 << 1,
  kNotifyGeneric = 1 << 2,
  kNotifyString = 1 << 3,
  kNotifyList = 1 << 4,
  kNotifySet = 1 << 5,
  kNotifyHash = 1 << 6,
  kNotifySortedSet = 1 << 7,
  kNotifyExpired = 1 << 8,
  kNotifyEvicted = 1 << 9,
  kNotifyStream = 1 << 10,
  kNotifyKeyMiss = 1 << 11,
  kNotifyModule = 1 << 13,
  kNotifyNew = 1 << 14,
  kNotifyArray = 1 << 15,
  // Of the fields of a hash, each in a channel of its own kind.
  kNotifySubkeyspace = 1 << 16,
  kNotifySubkeyevent = 1 << 17,
  kNotifySubkeyspaceItem = 1 << 18,
  kNotifySubkeyspaceEvent = 1 << 19,
  kNotifyOverwritten = 1 << 20,
  kNotifyTypeChanged = 1 << 21,
  kNotifySubkeys = kNotifySubkeyspace | kNotifySubkeyevent | kNotifySubkeyspaceItem | kNotifySubkeyspaceEvent,
  kNotifyAll = kNotifyGeneric | kNotifyString | kNotifyList | kNotifySet | kNotifyHash | kNotifySortedSet |
               kNotifyExpired | kNotifyEvicted | kNotifyStream | kNotifyModule | kNotifyArray,
};

// `maxmemory auto`: what is left is for what maxmemory does not count (the program, fragmentation, buffers of replicas,
// a snapshot under way) and for the page cache of the files being written.
inline constexpr int64_t kMaxmemoryAuto = -1;
inline constexpr int64_t kMaxmemoryAutoPercent = 70;

// Save when `changes` keys changed within `seconds`.
struct SavePoint {
  int64_t seconds;
  int64_t changes;
  bool operator==(const SavePoint&) const = default;
};

enum ClientClass : uint8_t { kClientNormal, kClientReplica, kClientPubSub, kClientClasses };

// The part of a limit that belongs to one of the nodes of `tessera-cluster run`.
struct Share {
  uint32_t numerator = 1, denominator = 1;

  bool is_whole() const { return numerator == denominator; }
  // Rounds up, because a limit of 0 means none.
  uint64_t Of(uint64_t bytes) const {
    return bytes / denominator * numerator + (bytes % denominator * numerator + denominator - 1) / denominator;
  }
  bool operator==(const Share&) const = default;
};

// 0 means no limit.
struct OutputBufferLimit {
  uint64_t hard_bytes;
  uint64_t soft_bytes;
  int64_t soft_seconds;
  bool operator==(const OutputBufferLimit&) const = default;
};

// `user NAME RULE ...`; what rules mean is known to server/acl/.
struct UserLine {
  std::string name;
  std::vector<std::string> rules;
};

struct Config {
  // Every value at its default.
  Config();

  // Network
  int64_t port;  // 0: no TCP
  std::vector<std::string> bind;
  std::string bind_source_addr;
  std::string unixsocket;
  std::string unixsocketgroup;
  int64_t unixsocketperm;  // 0: leave it to the umask
  int64_t tcp_backlog;
  int64_t timeout;  // idle clients; 0: never
  int64_t tcp_keepalive;
  int64_t maxclients;
  int64_t maxclients_reserved;
  std::string priority_subnets;
  uint32_t socket_mark_id;
  int64_t metrics_port;                   // 0: no HTTP
  std::vector<std::string> metrics_bind;  // empty: as bind
  bool metrics_tls;
  MetricsLogin metrics_login;
  ProtectedMode protected_mode;
  std::string health_password;  // no option; see process/health_login.h
  bool maintenance_notifications;
  std::string requirepass;  // empty: none
  int64_t proto_max_bulk_len;
  int64_t client_query_buffer_limit;
  std::array<OutputBufferLimit, kClientClasses> client_output_buffer_limit;
  int64_t io_threads;             // that read and write for clients, the loop's own included
  bool io_threads_always_active;  // however little there is to do
  int64_t maxmemory_clients;      // bytes; negative: per cent of maxmemory

  // Process
  bool daemonize;
  std::string pidfile;  // empty: none, unless daemonized
  LogLevel loglevel;
  LogFormat log_format;
  LogTimestamp log_timestamp_format;
  bool hide_user_data_from_log;
  std::string availability_zone;
  std::string availability_host;  // empty: the kernel's boot ID
  bool syslog_enabled;
  std::string syslog_ident;
  uint8_t syslog_facility;  // as in RFC 5424
  Supervised supervised;
  std::string redis_version;  // that this server calls itself compatible with
  bool import_mode;           // what has expired stays, for who imports data
  int64_t cluster_databases;
  std::string logfile;  // empty: standard output
  std::string dir;      // absolute; whoever starts the server changes to it
  int64_t databases;
  int64_t hz;
  int64_t shutdown_timeout;
  uint8_t shutdown_on_sigint;   // ShutdownFlag
  uint8_t shutdown_on_sigterm;  // ShutdownFlag
  Allowed enable_protected_configs;
  Allowed enable_debug_command;
  Allowed enable_module_command;
  OomScoreAdj oom_score_adj;
  std::string oom_score_adj_values;  // three numbers
  std::string locale_collate;        // of SORT ALPHA; empty: as the environment says

  // Keyspace
  uint64_t maxmemory;         // the limit in effect; 0: none
  int64_t maxmemory_percent;  // what it was given as, of memory_limit: per cent, kMaxmemoryAuto, or 0: in bytes
  // What the container or the machine has, told by who starts the server; no option. 0: not known, per cents are no
  // limit.
  uint64_t memory_limit = 0;
  // With shares, `maxmemory` and `memory_limit` are this node's parts of these two.
  uint64_t whole_maxmemory = 0, whole_memory_limit = 0;
  Share maxmemory_share, container_share;
  MaxmemoryPolicy maxmemory_policy;
  int64_t query_memory_limit;  // 0: automatic
  int64_t long_command_threshold;
  int64_t maxmemory_samples;
  int64_t maxmemory_eviction_tenacity;
  bool memory_compaction;
  bool activedefrag;
  uint64_t active_defrag_ignore_bytes;
  int64_t active_defrag_cycle_min, active_defrag_cycle_max;              // per cent of the time
  int64_t active_defrag_threshold_lower, active_defrag_threshold_upper;  // per cent of the used memory
  int64_t active_defrag_cycle_us;
  bool compaction_stress;
  bool value_compression = false;
  bool value_compression_stress = false;
  std::string tiering_dir;
  uint64_t tiering_max_size = 0;
  bool tiering_stress = false;
  int64_t lfu_log_factor;
  int64_t lfu_decay_time;  // minutes
  bool lazyfree_lazy_eviction;
  bool lazyfree_lazy_expire;
  bool lazyfree_lazy_server_del;
  bool lazyfree_lazy_user_flush;
  uint32_t notify_keyspace_events;  // NotifyFlag
  int64_t hll_sparse_max_bytes;
  std::string hash_seed;            // empty: random
  int64_t tracking_table_max_keys;  // 0: no limit

  // Figures
  int64_t slowlog_log_slower_than;  // microseconds; negative: off
  int64_t slowlog_max_len;
  size_t slowlog_entry_max_argc, slowlog_entry_max_string_len;
  int64_t commandlog_request_larger_than;  // bytes; negative: off
  int64_t commandlog_large_request_max_len;
  int64_t commandlog_reply_larger_than;
  int64_t commandlog_large_reply_max_len;
  uint8_t cluster_slot_stats_enabled;  // SlotStatsFlag
  int64_t acllog_max_len;
  int64_t latency_monitor_threshold;  // milliseconds; 0: off
  bool latency_tracking;
  std::vector<double> latency_tracking_info_percentiles;
  int64_t busy_reply_threshold;  // milliseconds; 0: clients just wait
  int64_t maxmemory_scripts;     // bytes; negative: per cent of maxmemory

  // Snapshots
  std::vector<SavePoint> save;
  bool states_persistence = false;  // save or appendonly was given, even if with its default value
  std::string dbfilename;
  bool rdbcompression;
  bool rdbchecksum;
  bool short_back_lengths;
  bool rdb_del_sync_files;
  std::string preload_file;  // rdb:PATH or aof:PATH
  bool stop_writes_on_bgsave_error;

  // Append-only file
  bool appendonly;
  std::string appendfilename;
  std::string appenddirname;
  AppendFsync appendfsync;
  bool no_appendfsync_on_rewrite;
  int64_t auto_aof_rewrite_percentage;  // 0: never
  int64_t auto_aof_rewrite_min_size;
  bool aof_load_truncated;
  uint64_t aof_load_corrupt_tail_max_size;
  bool aof_use_rdb_preamble;
  bool aof_timestamp_enabled;

  // Slower than need be, for tests (KeyPace)
  int64_t rdb_key_save_delay;
  int64_t key_load_delay;
  int64_t loading_process_events_interval_bytes;

  // Replication
  std::string replicaof_host;  // empty: a primary
  int64_t replicaof_port;
  std::string masterauth;
  std::string masteruser;
  bool replica_serve_stale_data;
  bool replica_read_only;
  bool replica_ignore_maxmemory;
  bool replica_announced;
  int64_t replica_priority;
  std::string replica_announce_ip;
  int64_t replica_announce_port;
  bool repl_diskless_sync;
  int64_t repl_diskless_sync_delay;
  int64_t repl_diskless_sync_max_replicas;
  DisklessLoad repl_diskless_load;
  bool repl_disable_tcp_nodelay;
  int64_t repl_ping_replica_period;
  int64_t repl_timeout;
  int64_t repl_backlog_size;
  int64_t repl_backlog_ttl;
  int64_t repl_backlog_file_size;
  int64_t repl_backlog_file_ttl;
  int64_t min_replicas_to_write;
  int64_t min_replicas_max_lag;
  int64_t target_sync_replicas;
  int64_t min_sync_replicas;
  bool sync_eligible;
  PropagationErrors propagation_error_behavior;

  // Cluster
  bool cluster_enabled;
  // The node takes part in gossip and elections. `cluster_enabled` means that it also has slots.
  bool has_bus() const { return cluster_enabled || in_group(); }
  std::string cluster_config_file;
  int64_t cluster_node_timeout;          // milliseconds
  int64_t cluster_stuck_script_timeout;  // milliseconds; 0: never
  int64_t cluster_port;                  // 0: port + 10000
  int64_t cluster_ping_interval;         // milliseconds; 0: half the node timeout
  int64_t cluster_replica_validity_factor;
  int64_t cluster_migration_barrier;
  bool cluster_allow_replica_migration;
  bool cluster_require_full_coverage;
  NoFailover cluster_replica_no_failover;
  int64_t cluster_replica_priority;
  int64_t cluster_manual_failover_timeout;  // milliseconds
  int64_t cluster_blacklist_ttl;
  bool cluster_allow_reads_when_down;
  bool cluster_allow_pubsubshard_when_down;
  uint64_t cluster_link_sendbuf_limit;                    // 0: by the size of the memory
  uint64_t cluster_slot_migration_handoff_max_lag_bytes;  // unsent, when writes begin to wait
  int64_t slot_migration_max_failover_repl_bytes;         // the same in Valkey; what allows more holds; -1: no limit
  int64_t cluster_slot_migration_write_pause_timeout;     // milliseconds
  int64_t cluster_slot_migration_log_max_len;             // of those that have ended
  std::string cluster_announce_ip;
  std::string cluster_announce_hostname;
  std::string cluster_announce_human_nodename;
  int64_t cluster_announce_port;
  int64_t cluster_announce_tls_port;
  int64_t cluster_announce_bus_port;
  std::string cluster_announce_client_ipv4;  // what clients are told, as in Valkey
  std::string cluster_announce_client_ipv6;
  int64_t cluster_announce_client_port;
  int64_t cluster_announce_client_tls_port;
  EndpointType cluster_preferred_endpoint_type;
  std::string cluster_hash_prefixes;  // Keyspace::hash_prefixes has those in effect
  std::string cluster_seeds;          // words host[:port[@bus-port]]
  ClusterVoters cluster_voters;
  int64_t cluster_shards;  // 0: no shape is declared
  int64_t cluster_replicas_per_shard;
  std::string cluster_join_secret;
  std::string cluster_join_secret_file;
  bool cluster_replace_lost_shards;

  // One address for the whole cluster
  int64_t proxy_port = 0;
  bool proxy_port_shared = false;
  int64_t proxy_timeout_ms = 0;
  int64_t proxy_max_transfer = 0;
  bool proxy_atomic_multi_key = true;
  PipelineOrder proxy_pipeline_order = PipelineOrder::kHandOffs;
  bool cluster_colocate_slots = true;
  int64_t cluster_colocate_max_imbalance = 0;

  // Failover group
  std::string failover_group;
  std::string failover_group_members;  // like cluster_seeds
  bool failover_witness;
  int64_t sentinel_port = 0;
  int64_t primary_port = 0;
  int64_t replica_port = 0;
  std::string sentinel_password;
  bool in_group() const { return !failover_group.empty(); }

  // TLS
  int64_t tls_port;  // 0: none
  bool tls_replication;
  bool tls_cluster;
  bool tls_cluster_mixed;  // the bus takes plain links too
  TlsAuthClients tls_auth_clients;
  CertifiedUser tls_auth_clients_user;
  std::string tls_cert_file, tls_key_file, tls_key_file_pass;
  std::string tls_client_cert_file, tls_client_key_file, tls_client_key_file_pass;  // empty: as the server's
  std::string tls_ca_cert_file, tls_ca_cert_dir;
  std::string tls_dh_params_file;
  std::string tls_protocols;  // names; empty: 1.2 and 1.3
  std::string tls_ciphers, tls_ciphersuites;
  std::string tls_groups;
  std::string tls_expected_peer_name;  // names, separated by spaces
  std::string tls_alt_cert_file, tls_alt_key_file, tls_alt_key_file_pass;
  bool cluster_bus_port_protected_mode;
  bool tls_prefer_server_ciphers;
  bool tls_session_caching;
  int64_t tls_session_cache_size;
  int64_t tls_session_cache_timeout;

  // Directives that only a file or the command line can give.
  std::vector<std::pair<std::string, std::string>>
      rename_commands;  // from, to; to is empty when the command is to vanish

  std::vector<UserLine> users;

  // Access control
  std::string aclfile;      // empty: `users` above
  bool acl_pubsub_default;  // new users may use all channels

  // From which size on values take their large form
  int64_t hash_max_listpack_entries;
  uint64_t hash_max_listpack_value;
  int64_t list_max_listpack_size;
  int64_t list_compress_depth;
  int64_t set_max_intset_entries;
  int64_t set_max_listpack_entries;
  uint64_t set_max_listpack_value;
  int64_t zset_max_listpack_entries;
  uint64_t zset_max_listpack_value;
  uint64_t stream_node_max_bytes;
  int64_t stream_node_max_entries;
  int64_t stream_idmp_duration;  // seconds
  int64_t stream_idmp_maxsize;

  // Text of the options without a member, by name. A missing one has its default.
  std::map<std::string_view, std::string> inert;
};

}  // namespace tessera::config
