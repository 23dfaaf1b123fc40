// Starts the shell: translates the options for the core, locks and loads nodes.conf, and opens the bus port.
#include <fmt/format.h>

#include "cluster/start.h"
#include "cluster/voting/spread.h"
#include "server/clients/clients.h"
#include "server/cluster/bus/bus.h"
#include "server/cluster/bus/discovery.h"
#include "server/cluster/bus/node_address.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/files/cluster_files.h"
#include "server/cluster/own_host.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/cluster/shape/shape_shell.h"
#include "server/config/config.h"
#include "server/config/supervision.h"

namespace tessera {

cluster::Options ClusterShell::CoreOptions() const {
  const config::Config& config = services_.config;
  cluster::Options options;
  options.node_timeout_ms = config.cluster_node_timeout;
  options.in_sync = {.target = static_cast<int>(config.target_sync_replicas),
                     .min = static_cast<int>(config.min_sync_replicas)};
  options.ping_interval_ms = config.cluster_ping_interval;
  options.has_databases = config.databases > 1;
  options.is_cache = config::EvictsAnyKey(config.maxmemory_policy) || (!config.appendonly && config.save.empty());
  options.replica_validity_factor = static_cast<int>(config.cluster_replica_validity_factor);
  options.migration_barrier = static_cast<int>(config.cluster_migration_barrier);
  options.min_replicas_to_write = static_cast<int>(config.min_replicas_to_write);
  options.allow_replica_migration = config.cluster_allow_replica_migration;
  options.require_full_coverage = config.cluster_require_full_coverage;
  options.replica_no_failover = config.cluster_replica_no_failover == config::NoFailover::kYes;
  options.no_failover_if_empty = config.cluster_replica_no_failover == config::NoFailover::kIfEmpty;
  options.failover = {.priority = static_cast<uint32_t>(config.cluster_replica_priority),
                      .manual_timeout_ms = config.cluster_manual_failover_timeout,
                      .host = cluster::PlacementOf({}, OwnHost(config)).host};
  constexpr int64_t kDayS = 86400;  // the other nodes accept no more from gossip
  options.forget_ms = std::min(config.cluster_blacklist_ttl, kDayS) * 1000;
  options.allow_reads_when_down = config.cluster_allow_reads_when_down;
  options.allow_pubsubshard_when_down = config.cluster_allow_pubsubshard_when_down;
  options.repl_ping_replica_period_ms = config.repl_ping_replica_period * 1000;
  options.human_nodename = config.cluster_announce_human_nodename;
  options.zone = config.availability_zone;
  options.preferred_endpoint_type = static_cast<int>(config.cluster_preferred_endpoint_type);
  options.has_seeds = !config.cluster_seeds.empty() && !config.in_group();
  options.all_vote = config.cluster_voters == config::ClusterVoters::kAll && !config.in_group();
  if (config.in_group())
    options.group = {.name = config.failover_group,
                     .members = SplitNodeAddresses(config.failover_group_members),
                     .witness = config.failover_witness,
                     .sentinel_port = static_cast<uint16_t>(config.sentinel_port),
                     .primary_port = static_cast<uint16_t>(config.primary_port)};
  if (config.cluster_enabled)
    options.hash_prefixes =
        cluster::HashPrefixes::Parse(config.cluster_hash_prefixes).value_or(cluster::HashPrefixes());
  options.tls_cluster = config.tls_cluster;
  options.announced.ip = config.cluster_announce_ip;
  options.announced.hostname = config.cluster_announce_hostname;
  options.announced.port =
      static_cast<uint16_t>(config.cluster_announce_port != 0 ? config.cluster_announce_port : config.port);
  options.announced.tls_port =
      static_cast<uint16_t>(config.cluster_announce_tls_port != 0 ? config.cluster_announce_tls_port : config.tls_port);
  options.announced.client = {.ipv4 = config.cluster_announce_client_ipv4,
                              .ipv6 = config.cluster_announce_client_ipv6,
                              .port = static_cast<uint16_t>(config.cluster_announce_client_port),
                              .tls_port = static_cast<uint16_t>(config.cluster_announce_client_tls_port)};
  options.announced.bus_port =
      static_cast<uint16_t>(config.cluster_announce_bus_port != 0 ? config.cluster_announce_bus_port : bus_port_);
  shape_->AdjustCoreOptions(options);
  return options;
}

Error ClusterShell::ReadNodesFile() {
  if (Error error = files_->Open(CoreOptions(), core_)) return error;
  if (const cluster::HashPrefixes& wanted = core_->options().hash_prefixes;
      !wanted.empty() && wanted != core_->hash_prefixes())
    return fmt::format(
        "cluster-hash-prefixes is {}, but this node's cluster was created with {}. Remove the option. To change the "
        "prefixes, copy the data into a new cluster with tessera-cluster copy",
        wanted.Description(), core_->hash_prefixes().Description());
  FollowHashPrefixes();
  held_ = std::make_unique<cluster::HeldEffects>(*core_);
  save_waits_ = std::make_unique<SaveWaits>(loop_, *core_, *held_, files_->saver(), services_.clients.held());
  return {};
}

Error ClusterShell::Start() {
  const config::Config& config = services_.config;
  const int64_t main_port = config.tls_cluster ? config.tls_port : config.port;
  if (main_port == 0 && config.cluster_port == 0)
    return fmt::format("The cluster bus has no port: set {}, or cluster-port",
                       config.tls_cluster ? "tls-port" : "port");
  bus_port_ = config.cluster_port != 0 ? config.cluster_port : main_port + cluster::kBusPortOffset;
  if (bus_port_ > 65535)
    return fmt::format(
        "Port {} is too high for cluster mode: the bus port is {} higher. Choose a port below {} or set cluster-port",
        main_port, cluster::kBusPortOffset, 65536 - cluster::kBusPortOffset);
  if (Error error = ReadNodesFile()) return error;
  const std::vector<std::string> bind = config::HasSupervisor() ? std::vector<std::string>{"127.0.0.1"} : config.bind;
  if (Error error = bus_->Listen(bind, static_cast<uint16_t>(bus_port_), static_cast<int>(config.tcp_backlog),
                                 config.socket_mark_id))
    return error;
  files_->LoadSecret();
  static_cast<void>(files_->saver().SaveNow());  // a failure is logged
  RefreshRouting();
  if (files_->MarkLock()) Tell(cluster::PreviousProcessEnded{});
  loop_.urgent().Every(kTickMs, [this] { TickWhileLoading(); });
  discovery_->CheckOwnAddress(cluster::AddressToCheck(*core_));
  if (Error error = settings_->Start()) return error;
  return has_slots() ? shape_->Start(*core_) : Error();
}

}  // namespace tessera
