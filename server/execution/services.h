// References to the components of a node, which parts.h builds. Command handlers use them. So do the components that
// coordinate many others, such as the dispatcher, replication and the cluster's shell. Any other class takes references
// to the components that it uses.
#pragma once

#include <functional>
#include <vector>

namespace tessera {

namespace config {
class Options;
struct Config;
}  // namespace config
namespace store {
class Keyspace;
}
namespace acl {
class Users;
}
namespace shards {
class Shards;
class SharedCatalog;
}  // namespace shards

class ActivityLog;
class BlockedKeys;
class Blocking;
class BufferBudget;
class ClientLimits;
class Clients;
class ClusterShell;
class CommandTable;
class CommitTracker;
class Compaction;
class Compression;
class Dispatcher;
class Durability;
class Eviction;
class ExecutionUnit;
class FailoverGroup;
class IoThreads;
class LatencyMonitor;
class LazyFree;
class Lifecycle;
class MemoryMeter;
class Migrator;
class Monitors;
class Offloads;
class PeerClient;
class Permissions;
class PubSub;
class QueryMemory;
class Replication;
class ReplyBarrier;
class Scripts;
class SliceScheduler;
class SlowLog;
struct KeyUsage;
class ServerState;
class Tiering;
class Tracking;
class Types;
class UserFile;
class ValueWaits;
class Watches;
struct ContainerMemory;
class Tls;
struct SmallFiles;
struct Stats;

struct Services {
  const config::Config& config;  // values in effect, plain reads
  config::Options& options;      // CONFIG GET / SET / REWRITE
  store::Keyspace& keyspace;
  const Types& types;
  const CommandTable& commands;
  Dispatcher& dispatcher;           // EXEC runs queued commands through it
  ExecutionUnit& unit;              // what the running command belongs to, and what that propagates
  const ServerState& server_state;  // role, loading, shutdown
  Clients& clients;                 // who is connected; pause
  Blocking& blocking;               // commands that finish later
  BlockedKeys& blocked_keys;        // and of those the ones that wait for keys
  SliceScheduler& scheduler;        // work in slices
  Offloads& offloads;               // long commands on workers
  ReplyBarrier& barrier;            // replies that wait for the disk, the lease or replicas
  CommitTracker& commits;           // synchronous replication, and appendfsync always
  Watches& watches;                 // WATCH
  Monitors& monitors;               // MONITOR
  PubSub& pubsub;                   // channels and who listens to them; keyspace events
  Tracking& tracking;               // client-side caching
  Stats& stats;
  SlowLog& slowlog;
  KeyUsage& key_usage;
  ActivityLog& activity;
  acl::Users& users;            // ACL rules
  Permissions& permissions;     // what they mean for clients
  UserFile& user_file;          // where they are kept
  SmallFiles& small_files;      // writes the configuration and other small files
  Replication& replication;     // role, stream, replicas, the link to the primary
  Durability& durability;       // RDB and AOF
  Lifecycle& lifecycle;         // shutdown
  ClusterShell* bus;            // gossip, elections and the lease; null on a node without a bus
  ClusterShell* cluster;        // the same object, but only if keys are routed by slot (cluster-enabled)
  Scripts& scripts;             // EVAL, functions
  Migrator& migrator;           // MIGRATE
  MemoryMeter& memory;          // used memory
  QueryMemory& queries;         // query-memory-limit
  Eviction& eviction;           // maxmemory
  BufferBudget& buffers;        // the memory that maxmemory does not count
  Compaction& compaction;       // returns fragmented memory
  Compression& compression;     // value-compression
  LazyFree& lazy_free;          // frees large values on its thread
  ClientLimits& client_limits;  // maxmemory-clients
  LatencyMonitor& latency;
  IoThreads& io_threads;                    // who read and write for clients
  Tls& tls;                                 // certificates
  PeerClient& peers;                        // requests to other servers
  shards::Shards& shards;                   // requests of commands to other nodes of the cluster
  shards::SharedCatalog& catalog;           // state that all nodes share
  const ContainerMemory& container_memory;  // what the container may use

  // Both are null without tiering-dir.
  Tiering* tiering = nullptr;
  ValueWaits* value_waits = nullptr;

  FailoverGroup* group = nullptr;  // null outside a failover group; CONFIG SET can set it, along with `bus`
  std::vector<std::function<void()>> group_listeners = {};  // see FailoverGroup::NotifyIfChanged

  // The kind of deployment. Code that goes on to use one of the pointers tests that pointer instead.
  bool in_cluster() const { return cluster != nullptr; }
  bool in_group() const { return group != nullptr; }
  bool is_standalone() const { return bus == nullptr; }  // in neither; it may still have a primary or replicas
};

}  // namespace tessera
