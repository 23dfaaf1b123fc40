#include "server/metrics/metrics.h"

#include <fmt/format.h>

#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/failover_group.h"
#include "server/memory/memory_meter.h"
#include "server/metrics/metrics_lines.h"
#include "server/metrics/metrics_rows.h"
#include "server/replication/replicas.h"

namespace tessera {

std::span<const MetricSection> MetricSections() {
  using Shown = MetricSection::Shown;
  using namespace metrics;
  static const MetricSection kSections[] = {
      {"server", "Server", Shown::kByDefault, kServerRows, ListenerLines},
      {"clients", "Clients", Shown::kByDefault, kClientRows, nullptr},
      {"memory", "Memory", Shown::kByDefault, kMemoryRows, nullptr, kTieringRows},
      {"persistence", "Persistence", Shown::kByDefault, kPersistenceRows, nullptr},
      {"stats", "Stats", Shown::kByDefault, kStatsRows, nullptr},
      {"replication", "Replication", Shown::kByDefault, kReplicationRows, ReplicaLines, kHistoryRows, kReplicaSeries},
      {"cpu", "CPU", Shown::kByDefault, kCpuRows, IoThreadLines, {}, kIoThreadSeries},
      {"tls", "TLS", Shown::kOnRequest, kTlsRows, nullptr},
      {"modules", "Modules", Shown::kByDefault, {}, ModuleLines},
      {"commandstats", "Commandstats", Shown::kOnRequest, {}, CommandLines, {}, kCommandSeries},
      {"errorstats", "Errorstats", Shown::kByDefault, {}, ErrorLines, {}, kErrorSeries},
      {"latencystats", "Latencystats", Shown::kOnRequest, {}, LatencyLines, {}, kLatencySeries},
      {"cluster", "Cluster", Shown::kByDefault, kClusterRows, GroupMemberLines, kGroupRows},
      {"keyspace", "Keyspace", Shown::kByDefault, {}, KeyspaceLines, {}, kKeyspaceSeries},
      {"cluster info", "", Shown::kElsewhere, kClusterInfoRows, nullptr},
      {"exported", "", Shown::kElsewhere, kExportedRows, nullptr, {}, kExportedSeries},
  };
  return kSections;
}

MetricSources::MetricSources(const Services& services, Now now, WithMemory with_memory)
    : services(services),
      now(now),
      memory(with_memory == WithMemory::kYes ? services.memory.RecentUsage() : MemoryUsage()),
      keyspace_memory(services.keyspace.memory()),
      used_memory(services.memory.Estimate()),
      persistence(services.durability.figures()),
      replication(services.replication.figures()) {
  if (services.cluster != nullptr) cluster = services.cluster->core().Figures();
  persistence.async_loading = services.replication.loads_aside();
  if (services.replication.loading()) {
    persistence.loading = !persistence.async_loading;
    persistence.loading_start_s = replication.loading_start_s;
    persistence.loading_total_bytes = static_cast<uint64_t>(replication.sync_read_bytes);
    persistence.loading_loaded_bytes = replication.loading_loaded_bytes;
    persistence.loading_saved_memory = replication.loading_saved_memory;
  }
  // Redis makes the snapshot for a replica by BGSAVE, and reports it as one.
  if (const auto sync = services.replication.replicas().snapshot_progress(); sync && !persistence.bgsave_in_progress) {
    persistence.bgsave_in_progress = true;
    persistence.current_bgsave_time_s = sync->seconds;
    persistence.snapshot_keys_processed = sync->keys_done;
    persistence.snapshot_keys_total = sync->keys_total;
  }
  clients = services.clients.CountTotals(now.mono_ms());
  clients.replica_bytes += replication.held_for_replicas;
}

std::string MetricText(const MetricValue& value) {
  struct Renderer {
    std::string operator()(std::monostate) const { return {}; }
    std::string operator()(int64_t number) const { return fmt::format("{}", number); }
    std::string operator()(uint64_t number) const { return fmt::format("{}", number); }
    std::string operator()(Decimal number) const { return fmt::format("{:.{}f}", number.value, number.digits); }
    std::string operator()(Status status) const {
      return std::string(status.good ? status.good_word : status.bad_word);
    }
    std::string operator()(const std::string& text) const { return text; }
  };
  return std::visit(Renderer{}, value);
}

std::string HumanBytes(uint64_t bytes) {
  if (bytes < 1024) return fmt::format("{}B", bytes);
  double value = static_cast<double>(bytes);
  for (char unit : {'K', 'M', 'G', 'T', 'P'}) {
    value /= 1024;
    if (value < 1024 || unit == 'P') return fmt::format("{:.2f}{}", value, unit);
  }
  return {};
}

}  // namespace tessera
