#include "server/config/option_warnings.h"

#include <fmt/format.h>

#include "server/config/option.h"
#include "server/config/special_options.h"
#include "server/config/variable.h"

namespace tessera::config {
namespace {

using Settings = const Config&;

struct Need {
  std::string_view text;
  bool (*is_met)(Settings);
};

constexpr Need kCluster = {"without cluster-enabled yes", [](Settings c) { return c.cluster_enabled; }};
constexpr Need kGroup = {"without failover-group", [](Settings c) { return c.in_group(); }};
constexpr Need kBus = {"without cluster-enabled yes or failover-group", [](Settings c) { return c.has_bus(); }};
constexpr Need kShape = {"without cluster-shards", [](Settings c) { return c.cluster_shards != 0; }};
constexpr Need kSentinelPort = {"without sentinel-port", [](Settings c) { return c.sentinel_port != 0; }};
constexpr Need kMetricsPort = {"without metrics-port", [](Settings c) { return c.metrics_port != 0; }};
constexpr Need kUnixSocket = {"without unixsocket", [](Settings c) { return !c.unixsocket.empty(); }};
constexpr Need kPrioritySubnets = {"without priority-subnets", [](Settings c) { return !c.priority_subnets.empty(); }};
constexpr Need kSyslog = {"without syslog-enabled yes", [](Settings c) { return c.syslog_enabled; }};
constexpr Need kAof = {"without appendonly yes", [](Settings c) { return c.appendonly; }};
constexpr Need kMasterAuth = {"without masterauth", [](Settings c) { return !c.masterauth.empty(); }};
constexpr Need kMaxLag = {"with min-replicas-max-lag 0", [](Settings c) { return c.min_replicas_max_lag != 0; }};
constexpr Need kSync = {"without target-sync-replicas", [](Settings c) { return c.target_sync_replicas != 0; }};
constexpr Need kOomScore = {"without oom-score-adj", [](Settings c) { return c.oom_score_adj != OomScoreAdj::kNo; }};
constexpr Need kMaxmemory = {"without maxmemory",
                             [](Settings c) { return c.maxmemory != 0 || c.maxmemory_percent != 0; }};
constexpr Need kTls = {"without tls-port, tls-replication or tls-cluster", [](Settings c) {
                         return c.tls_port != 0 || c.tls_replication || c.tls_cluster || c.tls_cluster_mixed ||
                                c.metrics_tls;
                       }};
constexpr Need kTlsToPeers = {"without tls-replication or tls-cluster",
                              [](Settings c) { return c.tls_replication || c.tls_cluster; }};
constexpr Need kOnlyTlsOnBus = {"on plain connections, which tls-cluster-mixed accepts",
                                [](Settings c) { return !c.tls_cluster_mixed; }};
constexpr Need kClientCertificates = {"with tls-auth-clients no",
                                      [](Settings c) { return c.tls_auth_clients != TlsAuthClients::kNo; }};
constexpr Need kNoJoinSecret = {"with cluster-join-secret", [](Settings c) { return c.cluster_join_secret.empty(); }};
constexpr Need kBytesOrMaxmemory = {"as a percentage without maxmemory",
                                    [](Settings c) { return c.maxmemory_clients >= 0 || kMaxmemory.is_met(c); }};
constexpr Need kNoElections = {"on elections: use cluster-replica-no-failover",
                               [](Settings c) { return !c.has_bus() || c.replica_priority != 0; }};
constexpr Need kChannelOrNone = {"without K or E", [](Settings c) {
                                   constexpr uint32_t kChannels = kNotifyKeyspace | kNotifyKeyevent | kNotifySubkeys;
                                   return (c.notify_keyspace_events & kChannels) != 0;
                                 }};

enum Weight : bool { kMinor = false, kSerious = true };

// An option that differs from its default needs this. Only its first unmet need is reported.
struct Dependency {
  std::string_view option;
  const Need& need;
  Weight weight;
};

constexpr Dependency kDependencies[] = {
    {"failover-group-members", kGroup, kSerious},
    {"sentinel-password", kSentinelPort, kMinor},
    {"sentinel-acl-users", kSentinelPort, kMinor},
    {"cluster-shards", kCluster, kSerious},
    {"cluster-seeds", kCluster, kSerious},
    {"cluster-voters", kCluster, kMinor},
    {"cluster-databases", kCluster, kMinor},
    {"cluster-hash-prefixes", kCluster, kMinor},
    {"cluster-slot-stats-enabled", kCluster, kMinor},
    {"cluster-replicas-per-shard", kShape, kSerious},
    {"cluster-replace-lost-shards", kShape, kSerious},
    {"cluster-join-secret", kShape, kSerious},
    {"cluster-join-secret-file", kShape, kSerious},
    {"cluster-join-secret-file", kNoJoinSecret, kMinor},
    {"availability-host", kBus, kMinor},
    {"cluster-config-file", kBus, kMinor},
    {"cluster-node-timeout", kBus, kMinor},
    {"cluster-port", kBus, kMinor},
    {"cluster-announce-ip", kBus, kMinor},
    {"cluster-announce-hostname", kBus, kMinor},
    {"cluster-announce-port", kBus, kMinor},
    {"cluster-replica-no-failover", kBus, kMinor},
    {"sync-eligible", kBus, kMinor},
    {"min-sync-replicas", kSync, kSerious},
    {"min-replicas-to-write", kMaxLag, kSerious},
    {"replica-priority", kNoElections, kSerious},
    {"masteruser", kMasterAuth, kSerious},
    {"appendfsync", kAof, kMinor},
    {"maxmemory-policy", kMaxmemory, kMinor},
    {"maxmemory-clients", kBytesOrMaxmemory, kMinor},
    {"notify-keyspace-events", kChannelOrNone, kMinor},
    {"tls-cert-file", kTls, kSerious},
    {"tls-auth-clients-user", kClientCertificates, kSerious},
    {"metrics-bind", kMetricsPort, kMinor},
    {"metrics-tls", kMetricsPort, kMinor},
    {"unixsocketperm", kUnixSocket, kMinor},
    {"unixsocketgroup", kUnixSocket, kMinor},
    {"maxclients-reserved", kPrioritySubnets, kSerious},
    {"tls-expected-peer-name", kTlsToPeers, kSerious},
    {"tls-expected-peer-name", kOnlyTlsOnBus, kSerious},
    {"syslog-ident", kSyslog, kMinor},
    {"syslog-facility", kSyslog, kMinor},
    {"oom-score-adj-values", kOomScore, kMinor},
};

// Building an option's text is slower than comparing its value.
bool HasDefault(const Config& config, const Option& option) {
  static const Config kDefaults;
  if (option.kind == Kind::kSpecial) return OptionText(config, option) == option.initial;
  if (option.get_text != nullptr) return option.get_text(config) == option.initial;
  if (option.get_number != nullptr) return option.get_number(config) == option.get_number(kDefaults);
  return OptionText(config, option) == option.initial;
}

void AddUnmetNeeds(const Config& config, std::vector<OptionWarning>& warnings) {
  // INFO calls this, so the names are looked up only once.
  static const std::vector<const Option*> kOptions = [] {
    std::vector<const Option*> options;
    for (const Dependency& dependency : kDependencies) options.push_back(FindOption(dependency.option));
    return options;
  }();
  const Option* reported = nullptr;
  for (size_t i = 0; i < kOptions.size(); ++i) {
    const Option* option = kOptions[i];
    const auto& [name, need, weight] = kDependencies[i];
    if (option == nullptr || option == reported || HasDefault(config, *option) || need.is_met(config)) continue;
    warnings.push_back({fmt::format("{} has no effect {}", name, need.text), weight == kSerious});
    reported = option;
  }
}

void AddBadAddresses(const Config& config, std::vector<OptionWarning>& warnings) {
  for (const std::string& seed : SplitList(config.cluster_seeds))
    if (!IsNodeAddress(seed))
      warnings.push_back(
          {fmt::format("cluster-seeds has {}, which is not host[:port[@bus-port]] with ports from 1 to 65535", seed),
           true});
  // An IPv6 address has at least two colons.
  for (const auto& [name, host] :
       {std::pair("cluster-announce-ip", &config.cluster_announce_ip),
        std::pair("replica-announce-ip", &config.replica_announce_ip), std::pair("replicaof", &config.replicaof_host)})
    if (host->find(':') != host->npos && host->find(':') == host->rfind(':'))
      warnings.push_back({fmt::format("{} has the host {}, which must not include a port", name, *host), true});
  if (config.cluster_enabled && config.cluster_preferred_endpoint_type == EndpointType::kHostname &&
      config.cluster_announce_hostname.empty())
    warnings.push_back(
        {"cluster-preferred-endpoint-type hostname needs cluster-announce-hostname, or clients are sent to '?'", true});
}

}  // namespace

std::vector<OptionWarning> OptionWarnings(const Config& config) {
  std::vector<OptionWarning> warnings;
  AddUnmetNeeds(config, warnings);
  AddBadAddresses(config, warnings);
  return warnings;
}

}  // namespace tessera::config
