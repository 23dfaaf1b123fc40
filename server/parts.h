// The components of a server, except its clients' sockets. They are built here once, for the process (node.cc) and for
// tests without sockets. Order matters: what comes later may use what comes before as soon as it is built.
#pragma once

#include <memory>

#include "server/acl/users.h"
#include "server/clients/blocking.h"
#include "server/clients/client_limits.h"
#include "server/clients/clients.h"
#include "server/clients/monitors.h"
#include "server/clients/pubsub.h"
#include "server/clients/watches.h"
#include "server/cluster/shards/shared_catalog.h"
#include "server/durability/durability.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/buffer_budget.h"
#include "server/execution/change_reporter.h"
#include "server/execution/commit_tracker.h"
#include "server/execution/dispatcher.h"
#include "server/execution/eviction.h"
#include "server/execution/execution_unit.h"
#include "server/execution/offload/offloads.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/permissions.h"
#include "server/execution/reply_barrier.h"
#include "server/execution/server_state.h"
#include "server/execution/services.h"
#include "server/execution/stream.h"
#include "server/execution/tracking.h"
#include "server/execution/user_file.h"
#include "server/frontend/gates.h"
#include "server/memory/compaction.h"
#include "server/memory/compression.h"
#include "server/memory/container_memory.h"
#include "server/memory/lazy_free.h"
#include "server/memory/memory_meter.h"
#include "server/memory/query_memory.h"
#include "server/net/event_loop.h"
#include "server/net/peer_client.h"
#include "server/net/tls.h"
#include "server/process/lifecycle.h"
#include "server/records/activity_log.h"
#include "server/records/key_usage.h"
#include "server/records/latency_monitor.h"
#include "server/records/slowlog.h"
#include "server/records/stats.h"
#include "server/replication/migrator.h"
#include "server/replication/replication.h"
#include "server/rows/command_table.h"
#include "server/scripting/scripts.h"
#include "server/store/keyspace.h"
#include "server/threads/disk_thread.h"
#include "server/threads/io_threads.h"
#include "server/threads/small_files.h"
#include "server/values/types.h"

namespace tessera {

class ClusterShell;
namespace config {
class Options;
struct Config;
}  // namespace config
namespace persistence {
class FileSystem;
}

struct Parts : private ServerState {
  // `options` and `files` must outlive the parts.
  Parts(config::Options& options, DataFiles& files, const store::KeyspaceOptions& keyspace_options);
  ~Parts() override;
  Parts(const Parts&) = delete;

  // Makes a running standalone server a member of the configured failover group.
  Error JoinGroup();
  // Before the dataset is loaded.
  Error StartTiering();

  const config::Config& config;
  QueryMemory queries;  // before everything that may hold a budget
  EventLoop loop;
  LazyFree lazy_free;  // before the keyspace that uses it
  store::Keyspace keyspace;
  Types types;
  CommandTable commands;
  acl::Users users;
  UserFile user_file;
  Clients clients;
  Blocking blocking;
  Watches watches;
  Monitors monitors;
  PubSub pubsub;
  Stats stats;
  SlowLog slowlog;
  KeyUsage key_usage;
  ActivityLog activity;
  ReplicationStream stream;
  ReplyBarrier barrier;
  CommitTracker commits;
  ExecutionUnit unit;
  ChangeReporter reporter;
  DiskThread disk;
  SmallFiles small_files;
  IoThreads io_threads;
  Tls tls;
  PeerClient peers;
  MemoryMeter memory;
  LatencyMonitor latency;
  ContainerMemory container_memory;
  Compaction compaction;
  Compression compression;
  std::unique_ptr<Tiering> tiering;  // before everything that may hold a value on disk
  std::unique_ptr<ValueWaits> value_waits;
  // These refer to each other through `services`: it comes before them, so that they may keep references it holds; what
  // is behind those is used only once all are built.
  Services services;
  Permissions permissions;
  Tracking tracking;
  BlockedKeys blocked_keys;
  Gates gates;
  Dispatcher dispatcher;
  Scripts scripts;
  Lifecycle lifecycle;
  Durability durability;
  Replication replication;
  SliceScheduler scheduler;
  Migrator migrator;
  Offloads offloads;
  Eviction eviction;
  BufferBudget buffers;
  ClientLimits client_limits;
  shards::Shards shards;
  shards::SharedCatalog catalog;
  std::unique_ptr<ClusterShell> bus;  // null unless Config::has_bus()

 private:
  persistence::FileSystem& files_;
  std::unique_ptr<ClusterShell> unstarted_bus_;  // after JoinGroup has failed; the loop keeps references to it

  void ListBufferHolders(BufferHolders& holders);

  bool is_replica() const override;
  bool awaits_settings() const override;
  bool is_idle_member() const override;
  bool starts_as_replica() const override;
  bool is_loading() const override;
  bool is_shutting_down() const override;
  std::string_view known_as() const override;
  size_t bytes_to_propagate() const override;
  bool is_memory_in_danger() const override { return buffers.is_in_danger(); }
  bool has_backlog() const override;
  bool has_replicas() const override;
  size_t listed_replicas() const override;
  int DatabaseCountFor(const Session& session) const override;
};

}  // namespace tessera
