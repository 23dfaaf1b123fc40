// Figures that INFO does not tell and redis_exporter gathers elsewhere (CONFIG, SLOWLOG, its own view of the server),
// and those of INFO that go by a second name.
#include "server/metrics/metrics_rows.h"
#include "server/records/activity_log.h"
#include "server/records/slowlog.h"
#include "server/records/stats.h"
#include "server/threads/io_threads.h"

namespace tessera::metrics {
namespace {

// As INFO shows it.
std::string FigureText(Source s, std::span<const MetricRow> rows, std::string_view name) {
  const auto row = std::find_if(rows.begin(), rows.end(), [name](const MetricRow& row) { return row.name == name; });
  return row == rows.end() ? std::string() : MetricText(row->get(s));
}

Labels InstanceLabels(Source s) {
  Labels labels{{"role", FigureText(s, kReplicationRows, "role")},
                {"maxmemory_policy", FigureText(s, kMemoryRows, "maxmemory_policy")},
                {"master_replid", FigureText(s, kHistoryRows, "master_replid")}};
  for (std::string_view name :
       {"redis_version", "redis_build_id", "redis_mode", "os", "tcp_port", "run_id", "process_id", "tessera_version"})
    labels.push_back({name, FigureText(s, kServerRows, name)});
  return labels;
}

Labels ReplicaLabels(Source s) {
  Labels labels;
  for (std::string_view name : {"master_host", "master_port"})
    labels.push_back({name, FigureText(s, kReplicationRows, name)});
  labels.push_back({"read_only", FigureText(s, kReplicationRows, "slave_read_only")});
  return labels;
}

const SlowLog::Entry* NewestSlow(Source s) {
  const auto& entries = s.services.slowlog.entries();
  return entries.empty() ? nullptr : &entries.front();
}

constexpr MetricRow kExported[] = {
    {"up", kGauge, [](Source) { return Int(1); }, {"up", "Always 1 while the server responds."}},
    {"instance_info",
     kGauge,
     [](Source) { return Int(1); },
     {"instance_info", "Always 1. The labels describe this server.", 1, InstanceLabels}},
    {"slave_info",
     kGauge,
     [](Source s) { return s.services.replication.is_replica() ? Int(1) : Value(kAbsent); },
     {"slave_info", "Always 1 on a replica. The labels name its primary.", 1, ReplicaLabels}},
    {"start_time",
     kGauge,
     [](Source s) { return Int(Counters(s).started_unix_ms / 1000); },
     {"start_time_seconds", "Unix time at which the server started."}},
    {"config_maxmemory",
     kGauge,
     [](Source s) { return Uint(Config(s).maxmemory); },
     {"config_maxmemory", "The effective maxmemory; 0: no limit."}},
    {"config_maxclients",
     kGauge,
     [](Source s) { return Int(Config(s).maxclients); },
     {"config_maxclients", "Maximum number of clients."}},
    {"config_io_threads",
     kGauge,
     [](Source s) { return Uint(s.services.io_threads.count()); },
     {"config_io_threads", "Threads that read and write for clients."}},
    {"slowlog_length",
     kGauge,
     [](Source s) { return Uint(s.services.slowlog.entries().size()); },
     {"slowlog_length", "Entries of the slow log."}},
    {"slowlog_last_id",
     kGauge,
     [](Source s) { return Int(NewestSlow(s) == nullptr ? 0 : NewestSlow(s)->id); },
     {"slowlog_last_id", "Id of the newest entry of the slow log."}},
    {"last_slow_execution_duration",
     kGauge,
     [](Source s) { return Int(NewestSlow(s) == nullptr ? 0 : NewestSlow(s)->amount); },
     {"last_slow_execution_duration_seconds", "Seconds the newest entry of the slow log took.", 1e-6}},
    {"eventloop_duration_sum_usec",
     kCounter,
     [](Source s) { return Uint(Counters(s).eventloop_duration_us); },
     {"eventloop_duration_sum_usec_total", "Microseconds the event loop worked."}},
    {"eventloop_duration_cmd_sum_usec",
     kCounter,
     [](Source s) { return Uint(Counters(s).eventloop_commands_us); },
     {"eventloop_duration_cmd_sum_usec_total", "Microseconds the event loop executed commands."}},
    {"client_failures",
     kCounter,
     [](Source s) { return Int(s.services.activity.errors.failures()); },
     {"client_failures_total", "Errors that clients received, without routine ones such as MOVED and NOSCRIPT."}},
    {"client_requests",
     kCounter,
     [](Source s) { return Int(s.services.activity.CountRequests() + s.services.activity.forwarded_requests); },
     {"client_requests_total", "Requests of clients, including rejected and forwarded ones."}},
    {"main_thread_cpu_wait",
     kCounter,
     [](Source) { return Int(ReadProcessorWaits().us); },
     {"cpu_wait_main_thread_seconds_total", "Seconds the main thread waited for a processor.", 1e-6}},
    {"disk_size",
     kGauge,
     [](Source s) { return Int(s.services.activity.disk_bytes); },
     {"disk_size_bytes", "Size of the volume of dir; 0 without persistence."}},
    {"disk_free",
     kGauge,
     [](Source s) { return Int(s.services.activity.free_disk_bytes); },
     {"disk_free_bytes", "Free space on the volume of dir."}},
};

}  // namespace

constinit const std::span<const MetricRow> kExportedRows = kExported;

}  // namespace tessera::metrics
