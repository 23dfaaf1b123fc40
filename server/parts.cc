#include "server/parts.h"
#include "server/cluster/databases.h"

#include "server/all_types.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/failover_group.h"
#include "server/cluster/migration/slot_exports.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/execution/reply_later.h"
#include "server/execution/value_waits.h"
#include "server/memory/tiering/tiering.h"
#include "server/replication/replicas.h"
#include "server/requests/redis_slot_source.h"
#include "server/threads/workers.h"

namespace tessera {

Parts::Parts(config::Options& options, DataFiles& files, const store::KeyspaceOptions& keyspace_options)
    : config(options.config()),
      queries(config, memory),
      keyspace(keyspace_options),
      types(AllTypes()),
      commands(AllCommands()),
      users(commands),
      user_file(options, files, users),
      watches(keyspace),
      pubsub(config),
      barrier(stream, clients, blocking),
      commits(keyspace, stream, barrier),
      unit(stream),
      reporter(config, keyspace, unit, pubsub, stats),
      disk(loop),
      small_files(loop, config.cluster_node_timeout),
      tls(config),
      peers(loop, config, tls),
      memory(keyspace),
      latency(config),
      container_memory(ReadContainerMemory()),
      compaction(config, keyspace, memory, lazy_free, container_memory, stats, latency),
      compression(config, keyspace, memory,
                  [this] {
                    using enum Compression::Role;
                    const ServerState& state = services.server_state;
                    return state.is_loading() ? kLoading : state.is_replica() ? kReplica : kPrimary;
                  }),
      services{.config = config,
               .options = options,
               .keyspace = keyspace,
               .types = types,
               .commands = commands,
               .dispatcher = dispatcher,
               .unit = unit,
               .server_state = *this,
               .clients = clients,
               .blocking = blocking,
               .blocked_keys = blocked_keys,
               .scheduler = scheduler,
               .offloads = offloads,
               .barrier = barrier,
               .commits = commits,
               .watches = watches,
               .monitors = monitors,
               .pubsub = pubsub,
               .tracking = tracking,
               .stats = stats,
               .slowlog = slowlog,
               .key_usage = key_usage,
               .activity = activity,
               .users = users,
               .permissions = permissions,
               .user_file = user_file,
               .small_files = small_files,
               .replication = replication,
               .durability = durability,
               .lifecycle = lifecycle,
               .bus = nullptr,
               .cluster = nullptr,
               .scripts = scripts,
               .migrator = migrator,
               .memory = memory,
               .queries = queries,
               .eviction = eviction,
               .buffers = buffers,
               .compaction = compaction,
               .compression = compression,
               .lazy_free = lazy_free,
               .client_limits = client_limits,
               .latency = latency,
               .io_threads = io_threads,
               .tls = tls,
               .peers = peers,
               .shards = shards,
               .catalog = catalog,
               .container_memory = container_memory},
      permissions(config, keyspace, commands, unit, users, stats),
      tracking(config, keyspace, unit, *this, clients, stats),
      blocked_keys(keyspace, blocking, dispatcher, unit, *this),
      gates(services),
      dispatcher(services, stream, unit, reporter, gates),
      scripts(services),
      lifecycle(loop, services),
      durability(loop, disk, files, services, stream),
      replication(loop, disk, files, services, stream),
      scheduler(loop),
      migrator(loop, services),
      offloads(loop, services),
      eviction(services, memory, lazy_free),
      buffers(loop, services, [this](BufferHolders& holders) { ListBufferHolders(holders); }),
      client_limits(config, clients, commands, stats),
      shards({loop, keyspace, commands, dispatcher, blocking}, peers, config, replication, services.cluster),
      catalog({shards, keyspace, config, *this, clients, unit, stats}),
      files_(files) {
  for (const auto& [from, to] : config.rename_commands) commands.Rename(from, to);
  memory.MarkStartup();  // the Lua interpreters exist now
  keyspace.SetReclaimer(&lazy_free);
  keyspace.AddObserver(&reporter);
  keyspace.AddObserver(&watches);
  blocking.WhenCommandEnds([this](Session& session, const Blocking::Ending& ending) {
    RecordEndOfWait(services, session, this->loop.now(), ending);
  });
  if (config.has_bus()) bus = std::make_unique<ClusterShell>(loop, files, services, stream);
  services.bus = bus.get();
  if (config.cluster_enabled) {
    services.cluster = bus.get();
    bus->imports().set_open_link(OpenRedisSlotSource);
  }
  if (config.in_group()) services.group = &bus->group();
  types.Start(services, loop);
}

Parts::~Parts() {
  blocking.WhenCommandEnds({});  // the reports may be destroyed before the last blocked session
  scheduler.workers().Stop();
  types.Stop();
}

bool Parts::awaits_settings() const { return bus != nullptr && bus->catching_up(); }

Error Parts::JoinGroup() {
  if (unstarted_bus_ == nullptr) unstarted_bus_ = std::make_unique<ClusterShell>(loop, files_, services, stream);
  if (Error error = unstarted_bus_->Start()) return error;
  bus = std::move(unstarted_bus_);
  services.bus = bus.get();
  services.group = &bus->group();
  if (keyspace.size() != 0) services.group->KeepServingUntilFormed();
  bus->DatasetLoaded();
  return {};
}

Error Parts::StartTiering() {
  if (config.tiering_dir.empty()) return {};
  Tiering::Server server = {.used_memory = [this] { return eviction.Used(); },
                            .memory_limit = [this] { return eviction.limit(); },
                            .is_loading = [this] { return is_loading(); },
                            .is_replica = [this] { return is_replica() || starts_as_replica(); },
                            .cannot_pause =
                                [this] {
                                  const bool reloads = keyspace.expiry_mode() == store::ExpiryMode::kIgnore;
                                  return is_loading() || reloads || unit.nested();
                                },
                            .keep_alive =
                                [this] {
                                  if (!is_loading() && !loop.stopped()) scheduler.KeepAlive();
                                }};
  if (Error error = Tiering::Start(loop, config, keyspace, std::move(server), tiering)) return error;
  value_waits = std::make_unique<ValueWaits>(loop, config, keyspace, commands, clients, blocked_keys, queries, *tiering,
                                             FootprintBuilder(services));
  // Another thread builds the collections of an RDB, and the estimate of the used memory does not see them.
  loop.AddBackgroundWork([this] {
    if (is_loading()) services.memory.Measure();
    return false;
  });
  services.tiering = tiering.get();
  services.value_waits = value_waits.get();
  return {};
}

void Parts::ListBufferHolders(BufferHolders& holders) {
  durability.ListBufferHolders(holders);
  replication.replicas().ListBufferHolders(holders);
  if (bus != nullptr) bus->exports().ListBufferHolders(holders);
}

bool Parts::is_idle_member() const { return services.group != nullptr && !services.group->serves_writes(); }

bool Parts::is_replica() const { return replication.is_replica(); }

bool Parts::starts_as_replica() const {
  if (bus != nullptr && bus->core().OwnerOf(0) != nullptr && config.in_group())
    return bus->core().me().is(cluster::kReplica);
  return (bus != nullptr && bus->core().me().is(cluster::kReplica)) || !config.replicaof_host.empty();
}

bool Parts::is_loading() const { return durability.loading() || replication.loading(); }

bool Parts::is_shutting_down() const { return lifecycle.shutting_down(); }

int Parts::DatabaseCountFor(const Session& session) const { return tessera::DatabaseCountFor(services, session); }

std::string_view Parts::known_as() const {
  return replication.has_past() ? replication.replication_id() : std::string_view();
}

bool Parts::has_backlog() const { return replication.backlog() != nullptr; }

bool Parts::has_replicas() const { return !replication.replicas().empty(); }

size_t Parts::listed_replicas() const {
  if (bus == nullptr) return 0;
  const cluster::Core& core = bus->core();
  return static_cast<size_t>(std::ranges::count_if(core.all_nodes(), [&](const cluster::NodeView* node) {
    return node->is(cluster::kReplica) && node->primary == core.me().id;
  }));
}

size_t Parts::bytes_to_propagate() const {
  const size_t exported = bus != nullptr ? bus->exports().buffer_bytes() : 0;
  return durability.aof_buffer_bytes() + replication.unread_bytes() + exported + *loop.link_bytes();
}

}  // namespace tessera
