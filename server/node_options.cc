// Applies option changes to a running server. A subscriber returns an error text to reject the change.
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

#include "server/base/thread.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/failover_group.h"
#include "server/config/options.h"
#include "server/config/special_options.h"
#include "server/memory/container_memory.h"
#include "server/node_shell.h"
#include "server/process/crash_report.h"
#include "server/process/open_files.h"
#include "server/records/log.h"
#include "server/replication/replicas.h"

namespace tessera {

using config::Config;

// The nodes in one container divide its cores as they divide its memory.
static size_t WantedIoThreads(const Config& config) {
  constexpr size_t kAutoMax = 16;
  if (config.io_threads != config::kAutoNumber) return static_cast<size_t>(config.io_threads);
  return std::clamp<size_t>(UsableCores() * config.container_share.numerator / config.container_share.denominator, 1,
                            kAutoMax);
}

// Subscribers run in this order. For example, TLS must be configured before the TLS port opens.
void Node::Shell::WireOptions(config::Options& options) {
  WireMemoryOptions(options);
  WireTlsOptions(options);
  WireNetworkOptions(options);
  WireProcessOptions(options);
  WireStatisticsOptions(options);
  WirePersistenceOptions(options);
  WireClusterOptions(options);
}

void Node::Shell::WireMemoryOptions(config::Options& options) {
  auto access_policy = [this](const Config& now) {
    using Policy = config::MaxmemoryPolicy;
    const bool lfu = now.maxmemory_policy == Policy::kVolatileLfu || now.maxmemory_policy == Policy::kAllKeysLfu;
    const bool lrm = now.maxmemory_policy == Policy::kVolatileLrm || now.maxmemory_policy == Policy::kAllKeysLrm;
    const bool adaptive =
        now.maxmemory_policy == Policy::kVolatileAdaptive || now.maxmemory_policy == Policy::kAllKeysAdaptive;
    using store::AccessPolicy;
    keyspace.SetAccessPolicy(lfu        ? AccessPolicy::kLfu
                             : lrm      ? AccessPolicy::kLrm
                             : adaptive ? AccessPolicy::kAdaptive
                                        : AccessPolicy::kLru,
                             static_cast<int>(now.lfu_log_factor), static_cast<int>(now.lfu_decay_time));
  };
  access_policy(config);
  options.Subscribe({"maxmemory-policy", "lfu-log-factor", "lfu-decay-time"}, [=](const Config& now, const Config&) {
    access_policy(now);
    return std::string();
  });
  options.Subscribe(
      {"maxmemory", "maxmemory-policy", "maxmemory-samples", "maxmemory-eviction-tenacity", "replica-ignore-maxmemory"},
      [this](const Config& now, const Config& before) {
        if (now.maxmemory != 0 && now.maxmemory != before.maxmemory)
          if (const size_t used = memory.Measure(); used > now.maxmemory)
            log::Warning(
                "The new maxmemory ({}) is below the memory in use ({}): keys will be evicted or writes refused, "
                "depending on maxmemory-policy",
                now.maxmemory, used);
        eviction.OptionsChanged();
        buffers.OptionsChanged();
        client_limits.OptionsChanged();
        return std::string();
      });
  options.Subscribe({"maxmemory-share", "container-share"}, [this](const Config&, const Config&) {
    ReadMemoryLimit();
    return std::string();
  });
  options.Subscribe({"maxmemory-clients"}, [this](const Config&, const Config&) {
    client_limits.OptionsChanged();
    return std::string();
  });
}

void Node::Shell::WireTlsOptions(config::Options& options) {
  const auto tls_result = [](const Error& error) {
    if (!error) return std::string();
    log::Warning("{}", error.text());
    return std::string("Unable to update TLS configuration. Check server logs.");
  };
  options.SubscribeReversible(
      {"cluster-bus-port-protected-mode", "tls-cluster", "tls-cluster-mixed", "failover-group"},
      [](const Config& now, const Config&) { return std::string(config::RefuseUnprotectedBus(now)); });
  // These do not change the loaded certificates.
  options.Subscribe({"tls-port", "tls-auth-clients", "metrics-tls"},
                    [this, tls_result](const Config&, const Config&) { return tls_result(tls.Prepare()); });
  options.SubscribeReversible({"tls-replication",
                               "tls-cluster",
                               "tls-cluster-mixed",
                               "tls-cert-file",
                               "tls-key-file",
                               "tls-key-file-pass",
                               "tls-client-cert-file",
                               "tls-client-key-file",
                               "tls-client-key-file-pass",
                               "tls-ca-cert-file",
                               "tls-ca-cert-dir",
                               "tls-dh-params-file",
                               "tls-protocols",
                               "tls-ciphers",
                               "tls-ciphersuites",
                               "tls-prefer-server-ciphers",
                               "tls-session-caching",
                               "tls-session-cache-size",
                               "tls-session-cache-timeout",
                               "tls-groups",
                               "tls-expected-peer-name",
                               "tls-alt-cert-file",
                               "tls-alt-key-file",
                               "tls-alt-key-file-pass"},
                              [this, tls_result](const Config& now, const Config&) {
                                if (Tls::Wanted(now)) return tls_result(tls.Configure());
                                tls.Forget();
                                return std::string();
                              });
}

void Node::Shell::WireNetworkOptions(config::Options& options) {
  const auto use_io_threads = [this](const Config& now, const Config&) {
    io_threads.HelpAlways(now.io_threads_always_active);
    const size_t wanted = WantedIoThreads(now);
    loop.set_reads_one_ahead(now.io_threads_always_active && wanted > 1);
    try {
      io_threads.Resize(wanted);
    } catch (const ThreadError& error) {
      log::Warning("Only {} of {} io-threads run: {}", io_threads.count(), wanted, error.what());
      return std::string(error.what());
    }
    return std::string();
  };
  use_io_threads(config, config);
  options.Subscribe({"io-threads", "io-threads-always-active"}, use_io_threads);
  constexpr int kCoresCheckMs = 2000;  // a container's quota can change while it runs
  loop.Every(kCoresCheckMs, [this, use_io_threads, known = WantedIoThreads(config)]() mutable {
    const size_t wanted = WantedIoThreads(config);
    if (std::exchange(known, wanted) != wanted) use_io_threads(config, config);
  });
  const auto announce_maintenance = [this](const Config& now, const Config&) {
    clients.maintenance().set_enabled(now.maintenance_notifications);
    return std::string();
  };
  announce_maintenance(config, config);
  options.Subscribe({"maintenance-notifications"}, announce_maintenance);
  options.Subscribe({"port", "tls-port", "sentinel-port", "primary-port", "replica-port", "proxy-port", "bind",
                     "unixsocket", "unixsocketperm", "tcp-backlog"},
                    [this](const Config& now, const Config& before) {
                      const Error error = frontend.listeners().Open();
                      if (!error) return std::string();
                      log::Warning("{}", error.text());
                      return std::string(now.port != before.port || now.tls_port != before.tls_port ||
                                                 now.sentinel_port != before.sentinel_port ||
                                                 now.primary_port != before.primary_port ||
                                                 now.proxy_port != before.proxy_port ||
                                                 now.replica_port != before.replica_port
                                             ? "Unable to listen on this port. Check server logs."
                                             : "Failed to bind to specified addresses.");
                    });
  options.Subscribe({"metrics-port", "metrics-bind", "metrics-tls", "bind"},
                    [this](const Config& now, const Config& before) {
                      if (now.metrics_port == before.metrics_port && now.metrics_port == 0) return std::string();
                      const Error error = monitoring.Listen();
                      if (error) log::Warning("Monitoring: {}", error.text());
                      return std::string(error ? "Unable to listen for monitoring. Check server logs." : "");
                    });
}

void Node::Shell::WireProcessOptions(config::Options& options) {
  options.Subscribe({"loglevel"}, [](const Config& now, const Config&) {
    log::SetLevel(static_cast<log::Level>(now.loglevel));
    return std::string();
  });
  options.Subscribe({"log-format", "log-timestamp-format"}, [](const Config& now, const Config&) {
    log::SetFormat(now.log_format, now.log_timestamp_format);
    return std::string();
  });
  const auto report_crashes = [&options](const Config&, const Config&) {
    constexpr std::string_view kName[] = {"crash-log-enabled"};
    crash_report::Enable(options.Get(kName).front().second == "yes");
    return std::string();
  };
  report_crashes(config, config);
  options.Subscribe({"crash-log-enabled"}, report_crashes);
  options.SubscribeReversible({"maxclients"}, [](const Config& now, const Config&) {
    const int64_t possible = ReserveFiles(now.maxclients, now.has_bus());
    if (possible >= now.maxclients) return std::string();
    return fmt::format("The operating system is not able to handle the specified number of clients, try with {}",
                       possible);
  });
  options.SubscribeReversible({"oom-score-adj", "oom-score-adj-values"}, [this](const Config& now, const Config&) {
    return oom_score.Adjust(now, replication.is_replica())
               ? std::string()
               : std::string("Failed to set current oom_score_adj. Check server logs.");
  });
}

void Node::Shell::WireStatisticsOptions(config::Options& options) {
  const auto limit_entries = [this](const Config& now, const Config&) {
    slowlog.set_entry_limits({now.slowlog_entry_max_argc, now.slowlog_entry_max_string_len});
    return std::string();
  };
  limit_entries(config, config);
  options.Subscribe({"slowlog-entry-max-argc", "slowlog-entry-max-string-len"}, limit_entries);
  options.Subscribe({"slowlog-max-len", "commandlog-large-request-max-len", "commandlog-large-reply-max-len"},
                    [this](const Config& now, const Config&) {
                      using Kind = SlowLog::Kind;
                      slowlog.Trim(Kind::kSlow, now.slowlog_max_len);
                      slowlog.Trim(Kind::kLargeRequest, now.commandlog_large_request_max_len);
                      slowlog.Trim(Kind::kLargeReply, now.commandlog_large_reply_max_len);
                      return std::string();
                    });
  options.SubscribeReversible({"cluster-slot-stats-enabled"}, [this](const Config& now, const Config&) {
    // "yes" is Valkey's too, where it means the others.
    const uint8_t wanted = now.cluster_slot_stats_enabled;
    constexpr uint8_t kAll = config::kSlotTime | config::kSlotTraffic | config::kSlotMemory;
    if ((wanted & config::kSlotMemory) != 0 && wanted != kAll && !keyspace.counts_slot_memory())
      return std::string("memory tracking cannot be enabled at runtime");
    key_usage.CountSlots(now.cluster_enabled && now.cluster_slot_stats_enabled != 0);
    return std::string();
  });
  key_usage.CountSlots(config.cluster_enabled && config.cluster_slot_stats_enabled != 0);
  key_usage.replica_count = [this] { return replication.replicas().all().size(); };
}

void Node::Shell::WirePersistenceOptions(config::Options& options) {
  options.Subscribe({"dir"}, [this](const Config& now, const Config& before) {
    std::error_code code;
    if (now.dir == before.dir || std::filesystem::equivalent(now.dir, ".", code)) return std::string();
    if (now.appendonly && access(now.dir.c_str(), W_OK | X_OK) != 0)  // before the log is left
      return fmt::format("{}: {}", now.dir, std::strerror(errno));
    return durability
        .ChangeDirectory([&now]() -> Error {
          return chdir(now.dir.c_str()) == 0 ? std::string() : fmt::format("{}: {}", now.dir, std::strerror(errno));
        })
        .text();
  });
  options.Subscribe({"appendonly"}, [this](const Config& now, const Config& before) {
    return now.appendonly == before.appendonly ? std::string() : durability.SetAppendOnly(now.appendonly).text();
  });
  options.Subscribe({"appendfsync"}, [this](const Config&, const Config&) {
    durability.SyncPolicyChanged();
    return std::string();
  });
  options.Subscribe({"repl-backlog-size"}, [this](const Config& now, const Config&) {
    replication.ResizeBacklog(static_cast<size_t>(now.repl_backlog_size));
    return std::string();
  });
}

void Node::Shell::WireClusterOptions(config::Options& options) {
  options.Subscribe({"failover-group", "failover-group-members"}, [this](const Config& now, const Config&) {
    if (services.group != nullptr && services.group->name() != now.failover_group)
      return std::string("the failover group of a running node cannot be changed");
    if (const std::string_view reason = config::RefuseGroup(now); !reason.empty()) return std::string(reason);
    return now.in_group() && bus == nullptr ? std::string(JoinGroup().text()) : std::string();
  });
  options.Subscribe({"target-sync-replicas", "min-sync-replicas"}, [this](const Config& now, const Config& before) {
    if (now.target_sync_replicas != 0 && before.target_sync_replicas == 0) {
      if (bus == nullptr) return std::string("synchronous replication needs a cluster or a failover group");
      if (const cluster::NodeView* node = bus->core().NodeWithoutInSync())
        return "node " + node->id.str() + " does not support synchronous replication";
    }
    if (bus != nullptr) bus->OptionsChanged();
    return std::string();
  });
  options.Subscribe({"cluster-node-timeout",
                     "cluster-ping-interval",
                     "cluster-replica-validity-factor",
                     "cluster-migration-barrier",
                     "min-replicas-to-write",
                     "cluster-allow-replica-migration",
                     "cluster-require-full-coverage",
                     "cluster-replica-no-failover",
                     "cluster-replica-priority",
                     "cluster-manual-failover-timeout",
                     "cluster-blacklist-ttl",
                     "cluster-allow-reads-when-down",
                     "cluster-allow-pubsubshard-when-down",
                     "cluster-announce-ip",
                     "cluster-announce-hostname",
                     "cluster-announce-human-nodename",
                     "cluster-announce-port",
                     "cluster-announce-tls-port",
                     "cluster-announce-bus-port",
                     "cluster-announce-client-ipv4",
                     "cluster-announce-client-ipv6",
                     "cluster-announce-client-port",
                     "cluster-announce-client-tls-port",
                     "cluster-preferred-endpoint-type",
                     "cluster-link-sendbuf-limit",
                     "cluster-seeds",
                     "cluster-voters",
                     "failover-group-members",
                     "sentinel-port",
                     "primary-port",
                     "repl-ping-replica-period",
                     "requirepass",
                     "port",
                     "tls-port",
                     "tls-cluster",
                     "availability-zone",
                     "availability-host",
                     "tls-cluster-mixed",
                     "tls-replication"},
                    [this](const Config&, const Config&) {
                      if (bus != nullptr) bus->OptionsChanged();
                      return std::string();
                    });
}

}  // namespace tessera
