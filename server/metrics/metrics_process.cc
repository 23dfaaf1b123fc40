// Figures of the process: server, clients, memory, processor.
#include "server/execution/buffer_budget.h"
#include "server/memory/compression.h"
#include "server/memory/tiering/tiering.h"
#include "server/metrics/metrics_rows.h"

#include <fmt/format.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "server/base/one_line.h"
#include "server/base/version.h"
#include "server/clients/blocking.h"
#include "server/clients/client_limits.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/config/option_warnings.h"
#include "server/config/options.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/eviction.h"
#include "server/execution/tracking.h"
#include "server/memory/compaction.h"
#include "server/memory/container_memory.h"
#include "server/memory/lazy_free.h"
#include "server/memory/memory_meter.h"
#include "server/memory/query_memory.h"
#include "server/metrics/info.h"
#include "server/metrics/monitoring.h"
#include "server/net/tls.h"
#include "server/process/lifecycle.h"
#include "server/process/setup_checks.h"
#include "server/process/systemd.h"
#include "server/scripting/scripts.h"
#include "server/threads/io_threads.h"

namespace tessera::metrics {
namespace {

uint64_t Peak(Source s) { return std::max<uint64_t>(Counters(s).peak_memory, s.used_memory); }
uint64_t Dataset(Source s) { return s.dataset_bytes(); }
uint64_t Startup(Source s) { return s.services.memory.startup_bytes(); }

Value ConfigWarnings(Source s) {
  std::string text;
  const auto add = [&text](std::string warning) {
    constexpr std::string_view kSeparator = "; ";  // a path may have it too
    for (size_t at; (at = warning.find(kSeparator)) != warning.npos;) warning[at + 1] = '_';
    text.append(text.empty() ? "" : kSeparator).append(warning);
  };
  for (const std::string& warning : SetupWarnings(s.services)) add(warning);
  for (const config::OptionWarning& warning : config::OptionWarnings(s.services.config))
    if (warning.is_serious) add(warning.text);
  if (const Tiering* tiering = s.services.tiering; tiering != nullptr && !tiering->warning().empty())
    add(std::string(tiering->warning()));
  // CONFIG SET may have corrected it since.
  for (const std::string& name : s.services.options.invalid())
    if (const config::Option& option = *s.services.options.Find(name);
        config::OptionText(s.services.config, option) == option.initial)
      add(name + " is ignored, because its value is invalid");
  return OneLine(text);
}

const ContainerMemory& Container(Source s) { return s.services.container_memory; }

Scripts& ScriptsOf(Source s) { return s.services.scripts; }
uint64_t EngineBytes(Source s) { return ScriptsOf(s).figures().memory + ScriptsOf(s).functions().memory(); }
uint64_t CodeBytes(Source s) { return ScriptsOf(s).figures().script_bytes + ScriptsOf(s).functions().code_bytes(); }

std::string OperatingSystem() {
  utsname name;
  if (uname(&name) != 0) return "unknown";
  return fmt::format("{} {} {}", name.sysname, name.release, name.machine);
}

std::string ExecutablePath() {
  char path[4096];
  const ssize_t length = readlink("/proc/self/exe", path, sizeof path);
  return length > 0 ? std::string(path, static_cast<size_t>(length)) : std::string();
}

// Saves a system call in each INFO.
template <std::string (*Read)()>
Value Unchanging(Source) {
  static const std::string text = Read();
  return text;
}

Value Cpu(int who, timeval rusage::*part) {
  rusage usage{};
  getrusage(who, &usage);
  const timeval& time = usage.*part;
  return Real(static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6, 6);
}

std::string_view PolicyName(config::MaxmemoryPolicy policy) {
  constexpr std::string_view kNames[] = {"volatile-lru", "volatile-lfu", "volatile-random",   "volatile-ttl",
                                         "allkeys-lru",  "allkeys-lfu",  "allkeys-random",    "noeviction",
                                         "volatile-lrm", "allkeys-lrm",  "volatile-adaptive", "allkeys-adaptive"};
  return kNames[static_cast<int>(policy)];
}

template <auto Member>
Value OfCompression(Source s) {
  return s.services.compression.is_used() ? Uint(s.services.compression.figures().*Member) : Value(kAbsent);
}

constexpr MetricRow kServer[] = {
    {"redis_version", kText, [](Source s) { return Text(Config(s).redis_version); }},
    {"server_name", kText, [](Source) { return Text("tessera"); }},
    {"tessera_version", kText, [](Source) { return Text(kTesseraVersion); }},
    {"redis_git_sha1", kText, [](Source) { return Text("00000000"); }},
    {"redis_git_dirty", kGauge, Zero},
    {"redis_build_id", kText, [](Source) { return Text("0"); }},
    {"redis_mode", kText, [](Source s) { return Text(s.services.in_cluster() ? "cluster" : "standalone"); }},
    {"os", kText, Unchanging<OperatingSystem>},
    {"arch_bits", kGauge, [](Source) { return Int(sizeof(void*) * 8); }},
    {"monotonic_clock", kText, [](Source) { return Text("POSIX clock_gettime"); }},
    {"multiplexing_api", kText, [](Source) { return Text("epoll"); }},
    {"atomicvar_api", kText, [](Source) { return Text("c11-builtin"); }},
    {"gcc_version", kText, [](Source) { return Text(__VERSION__); }},
    {"process_id", kGauge, [](Source) { return Int(getpid()); }, {"process_id", "Id of the server process."}},
    {"process_supervised", kText, [](Source s) { return Text(IsUnderSystemd(Config(s)) ? "systemd" : "no"); }},
    {"run_id", kText, [](Source) { return Text(RunId()); }},
    {"tcp_port", kGauge, [](Source s) { return Int(Config(s).port != 0 ? Config(s).port : Config(s).tls_port); }},
    {"server_time_usec", kGauge, [](Source) { return Int(UnixUs()); }},
    {"uptime_in_seconds",
     kGauge,
     [](Source s) { return Int((s.now.mono_us - Counters(s).started_us) / 1000000); },
     {"uptime_in_seconds", "Seconds since the start."}},
    {"uptime_in_days", kGauge,
     [](Source s) { return Int((s.now.mono_us - Counters(s).started_us) / (int64_t{86400} * 1000000)); }},
    {"hz", kGauge, [](Source s) { return Int(Config(s).hz); }, {"hz", "The value of the option hz."}},
    {"configured_hz",
     kGauge,
     [](Source s) { return Int(Config(s).hz); },
     {"configured_hz", "The value of the option hz."}},
    {"lru_clock", kGauge, [](Source s) { return Int(s.now.unix_s() & 0xffffff); }},
    {"executable", kText, Unchanging<ExecutablePath>},
    {"config_file", kText, [](Source s) { return Text(s.services.options.config_file()); }},
    {"availability_zone", kText, [](Source s) { return Text(Config(s).availability_zone); }},
    {"not_ready_because", kText, [](Source s) -> Value { return NotReadyReason(s.services); }},
    {"config_warnings", kText, ConfigWarnings},
    {"io_threads", kGauge, [](Source s) { return Uint(s.services.io_threads.count()); }},
    {"io_threads_active",
     kGauge,
     [](Source s) {
       constexpr int64_t kLatelyUs = 1'000'000;
       const int64_t used_us = Counters(s).io_threads_used_us;
       return Flag(used_us != 0 && s.now.mono_us - used_us < kLatelyUs);
     },
     {"io_threads_active", "1 while I/O threads read and write for clients."}},
    {"shutdown_in_milliseconds", kGauge,
     [](Source s) -> Value {
       const Lifecycle& lifecycle = s.services.lifecycle;
       return lifecycle.shutting_down() ? Int(lifecycle.ms_left()) : Value(kAbsent);
     }},
};

constexpr MetricRow kClient[] = {
    {"connected_clients",
     kGauge,
     [](Source s) { return Uint(s.services.clients.size() - s.replication.replicas.size()); },
     {"connected_clients", "Clients connected, without replicas."}},
    {"proxy_clients",
     kGauge,
     [](Source s) {
       const size_t clients = s.services.clients.on_proxy_port();
       return s.services.config.proxy_port != 0 || clients != 0 ? Uint(clients) : Value(kAbsent);
     },
     {"proxy_clients", "Clients connected to proxy-port."}},
    {"cluster_connections",
     kGauge,
     [](Source s) { return Uint(s.services.bus == nullptr ? 0 : s.services.bus->bus_links()); },
     {"cluster_connections", "Sockets of the cluster bus."}},
    {"maxclients",
     kGauge,
     [](Source s) { return Int(Config(s).maxclients); },
     {"max_clients", "Maximum number of clients."}},
    {"client_recent_max_input_buffer",
     kGauge,
     [](Source s) { return Uint(s.clients.largest_input); },
     {"client_recent_max_input_buffer_bytes", "Largest input buffer of a client now."}},
    {"client_recent_max_output_buffer",
     kGauge,
     [](Source s) { return Uint(s.clients.largest_output); },
     {"client_recent_max_output_buffer_bytes", "Largest output buffer of a client now."}},
    {"blocked_clients",
     kGauge,
     [](Source s) { return Uint(s.services.blocking.size() + s.services.clients.held().size()); },
     {"blocked_clients", "Clients waiting in a blocking command."}},
    {"waiting_for_pause",
     kGauge,
     [](Source s) { return Uint(s.services.clients.held().Count(Obstacle::Reason::kPause)); },
     {"waiting_for_pause", "Requests that wait for CLIENT PAUSE, a hand-over or a shutdown."}},
    {"waiting_for_disk",
     kGauge,
     [](Source s) {
       const HeldRequests& held = s.services.clients.held();
       return Uint(held.Count(Obstacle::Reason::kDisk) + held.Count(Obstacle::Reason::kSave));
     },
     {"waiting_for_disk", "Requests that have not started, because the append-only file or nodes.conf is slow."}},
    {"waiting_for_migration",
     kGauge,
     [](Source s) {
       const HeldRequests& held = s.services.clients.held();
       return Uint(held.Count(Obstacle::Reason::kMigrate) + held.Count(Obstacle::Reason::kHandOver));
     },
     {"waiting_for_migration", "Requests that wait for MIGRATE, or for the hand-over of a slot."}},
    {"waiting_for_lock",
     kGauge,
     [](Source s) {
       if (!s.services.in_cluster()) return Value(kAbsent);
       return Uint(s.services.cluster->transactions().CountWaitingRequests());
     },
     {"waiting_for_lock", "Requests that wait for a transaction across shards."}},
    {"waiting_for_shard",
     kGauge,
     [](Source s) { return Config(s).proxy_port != 0 ? Uint(Counters(s).proxy_waiting_clients) : Value(kAbsent); },
     {"waiting_for_shard", "Clients of proxy-port with an unanswered request, except those that wait for keys."}},
    {"proxy_extra_waits",
     kGauge,
     [](Source s) {
       if (!s.services.in_cluster()) return Value(kAbsent);
       uint64_t waits = 0;
       for (const Session* session : s.services.blocking.all()) waits += session->repeats_request;
       return s.services.config.proxy_port != 0 || waits != 0 ? Uint(waits) : Value(kAbsent);
     },
     {"proxy_extra_waits", "Blocked clients of proxy-port that another shard also counts as blocked."}},
    {"tracking_clients",
     kGauge,
     [](Source s) { return Uint(s.services.tracking.clients()); },
     {"tracking_clients", "Clients with client-side caching on."}},
    {"clients_in_timeout_table",
     kGauge,
     [](Source s) { return Uint(s.services.blocking.with_deadline()); },
     {"clients_in_timeout_table", "Blocked clients with a timeout."}},
    {"total_blocking_keys",
     kGauge,
     [](Source s) { return Uint(s.services.blocked_keys.key_count()); },
     {"total_blocking_keys", "Keys that clients wait for."}},
    {"total_blocking_keys_on_nokey",
     kGauge,
     [](Source s) { return Uint(s.services.blocked_keys.keys_awaiting_loss()); },
     {"total_blocking_keys_on_nokey", "Keys whose deletion would wake a blocked client."}},
};

constexpr MetricRow kMemory[] = {
    {"used_memory",
     kGauge,
     [](Source s) { return Uint(s.used_memory); },
     {"memory_used_bytes", "Bytes in use, as maxmemory counts them."}},
    {"used_memory_human", kText, [](Source s) { return Human(s.used_memory); }},
    {"used_memory_rss",
     kGauge,
     [](Source s) { return Uint(s.memory.rss); },
     {"memory_used_rss_bytes", "Resident set of the process."}},
    {"used_memory_rss_human", kText, [](Source s) { return Human(s.memory.rss); }},
    {"used_memory_peak",
     kGauge,
     [](Source s) { return Uint(Peak(s)); },
     {"memory_used_peak_bytes", "Peak bytes in use."}},
    {"used_memory_peak_human", kText, [](Source s) { return Human(Peak(s)); }},
    {"used_memory_peak_perc", kText,
     [](Source s) -> Value { return fmt::format("{:.2f}%", 100 * Ratio(s.used_memory, Peak(s))); }},
    {"used_memory_overhead",
     kGauge,
     [](Source s) { return Uint(s.used_memory - Dataset(s)); },
     {"memory_used_overhead_bytes", "Bytes in use that are not keys and values."}},
    {"used_memory_startup",
     kGauge,
     [](Source s) { return Uint(Startup(s)); },
     {"memory_used_startup_bytes", "Bytes in use after the start, without data."}},
    {"used_memory_dataset",
     kGauge,
     [](Source s) { return Uint(Dataset(s)); },
     {"memory_used_dataset_bytes", "Bytes in keys and values."}},
    {"used_memory_dataset_perc", kText,
     [](Source s) -> Value {
       return fmt::format("{:.2f}%", 100 * std::min(1.0, Ratio(Dataset(s), Difference(s.used_memory, Startup(s)))));
     }},
    {"allocator_allocated",
     kGauge,
     [](Source s) { return Uint(s.memory.allocated); },
     {"allocator_allocated_bytes", "Bytes allocated through the allocator."}},
    {"allocator_active",
     kGauge,
     [](Source s) { return Uint(s.memory.active); },
     {"allocator_active_bytes", "Bytes in the allocator's active pages."}},
    {"allocator_resident",
     kGauge,
     [](Source s) { return Uint(s.memory.resident); },
     {"allocator_resident_bytes", "Bytes the allocator keeps resident."}},
    {"total_system_memory",
     kGauge,
     [](Source) { return Uint(SystemMemory()); },
     {"total_system_memory_bytes", "Memory of the machine."}},
    {"total_system_memory_human", kText, [](Source) { return Human(SystemMemory()); }},
    {"container_memory_limit",
     kGauge,
     [](Source s) { return Uint(Container(s).limit_bytes); },
     {"container_memory_limit_bytes", "Memory the container may use; 0: no limit."}},
    {"container_memory_limit_human", kText, [](Source s) { return Human(Container(s).limit_bytes); }},
    {"container_memory_limit_source", kText,
     [](Source s) { return Text(Container(s).source.empty() ? "none" : Container(s).source); }},
    {"used_memory_lua",
     kGauge,
     [](Source s) { return Uint(ScriptsOf(s).figures().memory); },
     {"memory_used_lua_bytes", "Bytes in the script engine."}},
    {"used_memory_vm_eval",
     kGauge,
     [](Source s) { return Uint(ScriptsOf(s).figures().memory); },
     {"memory_used_vm_eval_bytes", "Bytes in the script engine of EVAL."}},
    {"used_memory_lua_human", kText, [](Source s) { return Human(ScriptsOf(s).figures().memory); }},
    {"used_memory_scripts_eval",
     kGauge,
     [](Source s) { return Uint(ScriptsOf(s).figures().script_bytes); },
     {"memory_used_scripts_eval_bytes", "Bytes in cached scripts."}},
    {"number_of_cached_scripts",
     kGauge,
     [](Source s) { return Uint(ScriptsOf(s).figures().scripts); },
     {"number_of_cached_scripts", "Scripts in the cache."}},
    {"number_of_functions",
     kGauge,
     [](Source s) { return Uint(ScriptsOf(s).functions().function_count()); },
     {"number_of_functions", "Functions loaded."}},
    {"number_of_libraries",
     kGauge,
     [](Source s) { return Uint(ScriptsOf(s).functions().all().size()); },
     {"number_of_libraries", "Libraries of functions loaded."}},
    {"used_memory_vm_functions",
     kGauge,
     [](Source s) { return Uint(ScriptsOf(s).functions().memory()); },
     {"memory_used_vm_functions_bytes", "Bytes in the script engine of functions."}},
    {"used_memory_vm_total",
     kGauge,
     [](Source s) { return Uint(EngineBytes(s)); },
     {"memory_used_vm_total", "Bytes in the Lua interpreters of scripts and functions."}},
    {"used_memory_vm_total_human", kText, [](Source s) { return Human(EngineBytes(s)); }},
    {"used_memory_functions",
     kGauge,
     [](Source s) { return Uint(ScriptsOf(s).functions().code_bytes()); },
     {"memory_used_functions_bytes", "Bytes in libraries of functions."}},
    {"used_memory_scripts",
     kGauge,
     [](Source s) { return Uint(CodeBytes(s)); },
     {"memory_used_scripts_bytes", "Bytes in scripts and libraries of functions."}},
    {"used_memory_scripts_human", kText, [](Source s) { return Human(CodeBytes(s)); }},
    {"maxmemory",
     kGauge,
     [](Source s) { return Uint(Config(s).maxmemory); },
     {"memory_max_bytes", "The effective maxmemory; 0: no limit."}},
    {"maxmemory_human", kText, [](Source s) { return Human(Config(s).maxmemory); }},
    {"maxmemory_policy", kText, [](Source s) { return Text(PolicyName(Config(s).maxmemory_policy)); }},
    {"allocator_frag_ratio",
     kGauge,
     [](Source s) { return Real(Ratio(s.memory.active, s.memory.allocated)); },
     {"allocator_frag_ratio", "Ratio of active to allocated bytes."}},
    {"allocator_frag_bytes",
     kGauge,
     [](Source s) { return Uint(Difference(s.memory.active, s.memory.allocated)); },
     {"allocator_frag_bytes", "Active minus allocated bytes."}},
    {"allocator_rss_ratio",
     kGauge,
     [](Source s) { return Real(Ratio(s.memory.resident, s.memory.active)); },
     {"allocator_rss_ratio", "Ratio of the allocator's resident to active bytes."}},
    {"allocator_rss_bytes",
     kGauge,
     [](Source s) { return Uint(Difference(s.memory.resident, s.memory.active)); },
     {"allocator_rss_bytes", "Resident minus active bytes of the allocator."}},
    {"rss_overhead_ratio", kGauge, [](Source s) { return Real(Ratio(s.memory.rss, s.memory.resident)); }},
    {"rss_overhead_bytes", kGauge,
     [](Source s) { return Int(static_cast<int64_t>(s.memory.rss) - static_cast<int64_t>(s.memory.resident)); }},
    {"mem_fragmentation_ratio",
     kGauge,
     [](Source s) { return Real(Ratio(s.memory.rss, s.used_memory)); },
     {"mem_fragmentation_ratio", "Ratio of resident to used bytes."}},
    {"mem_fragmentation_bytes",
     kGauge,
     [](Source s) { return Int(static_cast<int64_t>(s.memory.rss) - static_cast<int64_t>(s.used_memory)); },
     {"mem_fragmentation_bytes", "Resident minus used bytes."}},
    {"mem_not_counted_for_evict",
     kGauge,
     [](Source s) { return Uint(s.services.eviction.NotCounted()); },
     {"mem_not_counted_for_eviction_bytes", "Used bytes that maxmemory does not count."}},
    {"mem_buffers",
     kGauge,
     [](Source s) { return Uint(s.services.buffers.UsedBytes()); },
     {"mem_buffers_bytes", "Memory of clients, replication, snapshots and queries."}},
    {"buffer_budget",
     kGauge,
     [](Source s) { return Uint(s.services.buffers.BudgetBytes()); },
     {"memory_max_buffer_bytes", "Memory that those buffers can use before the server is in danger."}},
    {"mem_lent_to_buffers",
     kGauge,
     [](Source s) { return Uint(s.services.eviction.loan()); },
     {"mem_lent_to_buffers_bytes", "How far a cache stays below its limit at present, to make room for buffers."}},
    {"mem_queries",
     kGauge,
     [](Source s) { return Uint(s.services.queries.held()); },
     {"mem_queries_bytes", "Memory of the queries in progress and of cursors."}},
    {"query_memory_limit",
     kGauge,
     [](Source s) { return Uint(s.services.queries.limit()); },
     {"memory_max_query_bytes", "Memory that one query may use."}},
    {"mem_replication_backlog",
     kGauge,
     [](Source s) { return Uint(s.replication.backlog_length); },
     {"mem_replication_backlog_bytes", "Bytes in the replication backlog."}},
    {"mem_total_replication_buffers",
     kGauge,
     [](Source s) { return Uint(s.clients.replica_bytes + s.replication.backlog_length); },
     {"mem_total_replication_buffers_bytes", "Bytes in the backlog and in buffers of replicas."}},
    {"mem_clients_slaves",
     kGauge,
     [](Source s) { return Uint(s.clients.replica_bytes); },
     {"mem_clients_slaves", "Bytes in buffers of replicas."}},
    {"mem_clients_normal",
     kGauge,
     [](Source s) { return Uint(s.clients.normal_bytes); },
     {"mem_clients_normal", "Bytes in buffers of clients."}},
    {"mem_cluster_links",
     kGauge,
     [](Source s) { return Uint(s.services.bus == nullptr ? 0 : s.services.bus->bus_buffer_bytes()); },
     {"mem_cluster_links_bytes", "Bytes in buffers of the cluster bus."}},
    {"mem_aof_buffer",
     kGauge,
     [](Source s) { return Uint(s.persistence.aof_buffer_length); },
     {"mem_aof_buffer_bytes", "Bytes not yet written to the append-only file; 0 without one."}},
    {"mem_allocator", kText, [](Source) { return Text(AllocatorName()); }},
    {"active_defrag_running",
     kGauge,
     [](Source s) { return Int(s.services.compaction.running_percent()); },
     {"active_defrag_running", "Percentage of the time that the running compaction may take; 0 if none runs."}},
    {"compression_values",
     kGauge,
     OfCompression<&Compression::Figures::values>,
     {"compression_values", "Values that are stored compressed."}},
    {"compression_original_bytes",
     kGauge,
     OfCompression<&Compression::Figures::original_bytes>,
     {"compression_original_bytes", "Memory that the compressed values would take otherwise."}},
    {"compression_saved_bytes",
     kGauge,
     OfCompression<&Compression::Figures::saved_bytes>,
     {"compression_saved_bytes", "Memory that value-compression saves on values."}},
    {"compression_overhead_bytes",
     kGauge,
     OfCompression<&Compression::Figures::overhead_bytes>,
     {"compression_overhead_bytes", "Memory of the dictionaries, samples and counters of value-compression."}},
    {"compression_dictionaries",
     kGauge,
     OfCompression<&Compression::Figures::dictionaries>,
     {"compression_dictionaries", "Dictionaries that value-compression holds."}},
    {"compression_running",
     kGauge,
     OfCompression<&Compression::Figures::is_running>,
     {"compression_running", "1 while values wait to be compressed or expanded."}},
    {"compression_attempts",
     kCounter,
     OfCompression<&Compression::Figures::attempts>,
     {"compression_attempts_total", "Times that a value was compressed, or turned out not to shrink."}},
    {"compression_expansions",
     kCounter,
     OfCompression<&Compression::Figures::expansions>,
     {"compression_expansions_total", "Times that a compressed value was read."}},
    {"lazyfree_pending_objects",
     kGauge,
     [](Source s) { return Uint(s.services.keyspace.doomed_keys() + s.services.lazy_free.pending()); },
     {"lazyfree_pending_objects", "Values that wait to be freed in the background."}},
    {"lazyfreed_objects",
     kCounter,
     [](Source s) {
       return Uint(s.services.keyspace.freed_keys() - Counters(s).freed_keys_at_reset + s.services.lazy_free.freed());
     },
     {"lazyfreed_objects", "Values freed in the background."}},
};

constexpr MetricRow kCpu[] = {
    {"used_cpu_sys",
     kCounter,
     [](Source) { return Cpu(RUSAGE_SELF, &rusage::ru_stime); },
     {"cpu_sys_seconds_total", "System CPU seconds."}},
    {"used_cpu_user",
     kCounter,
     [](Source) { return Cpu(RUSAGE_SELF, &rusage::ru_utime); },
     {"cpu_user_seconds_total", "User CPU seconds."}},
    {"used_cpu_sys_children",
     kCounter,
     [](Source) { return Cpu(RUSAGE_CHILDREN, &rusage::ru_stime); },
     {"cpu_sys_children_seconds_total", "System CPU seconds of child processes."}},
    {"used_cpu_user_children",
     kCounter,
     [](Source) { return Cpu(RUSAGE_CHILDREN, &rusage::ru_utime); },
     {"cpu_user_children_seconds_total", "User CPU seconds of child processes."}},
    {"used_cpu_sys_main_thread",
     kCounter,
     [](Source) { return Cpu(RUSAGE_THREAD, &rusage::ru_stime); },
     {"cpu_sys_main_thread_seconds_total", "System CPU seconds of the main thread."}},
    {"used_cpu_user_main_thread",
     kCounter,
     [](Source) { return Cpu(RUSAGE_THREAD, &rusage::ru_utime); },
     {"cpu_user_main_thread_seconds_total", "User CPU seconds of the main thread."}},
    {"used_active_time_main_thread", kCounter,
     [](Source s) { return Real(static_cast<double>(Counters(s).eventloop_duration_us) / 1e6, 6); }},
};

// Seconds; what has expired is at 0 from then on, like what does not exist.
MetricValue ExpiresIn(Source s, const CertificateFacts& certificate) {
  return Uint(static_cast<uint64_t>(std::max<int64_t>(certificate.expires_s - s.now.unix_s(), 0)));
}

template <CertificateFacts Tls::Certificates::*Which>
MetricValue SerialOf(Source s) {
  return (s.services.tls.certificates().*Which).serial;
}

template <CertificateFacts Tls::Certificates::*Which>
MetricValue ExpiryOf(Source s) {
  return ExpiresIn(s, s.services.tls.certificates().*Which);
}

constexpr MetricRow kTls[] = {
    {"tls_server_cert_serial", kText, SerialOf<&Tls::Certificates::server>},
    {"tls_server_cert_expires_in_seconds",
     kGauge,
     ExpiryOf<&Tls::Certificates::server>,
     {"tls_server_cert_expires_in_seconds", "Seconds until the server's certificate expires; 0: expired, or none."}},
    {"tls_client_cert_serial", kText, SerialOf<&Tls::Certificates::client>},
    {"tls_client_cert_expires_in_seconds",
     kGauge,
     ExpiryOf<&Tls::Certificates::client>,
     {"tls_client_cert_expires_in_seconds", "Seconds until the certificate for outgoing connections expires."}},
    {"tls_ca_cert_serial", kText, SerialOf<&Tls::Certificates::authority>},
    {"tls_ca_cert_expires_in_seconds",
     kGauge,
     ExpiryOf<&Tls::Certificates::authority>,
     {"tls_ca_cert_expires_in_seconds", "Seconds until the first trusted CA certificate expires."}},
};

}  // namespace

constinit const std::span<const MetricRow> kTlsRows = kTls;
constinit const std::span<const MetricRow> kServerRows = kServer;
constinit const std::span<const MetricRow> kClientRows = kClient;
constinit const std::span<const MetricRow> kMemoryRows = kMemory;
constinit const std::span<const MetricRow> kCpuRows = kCpu;

void ListenerLines(Source s, std::string& out) {
  int index = 0;
  const auto add = [&](std::string_view name, int64_t port) {
    if (port == 0) return;
    out += fmt::format("listener{}:name={}", index++, name);
    for (const std::string& address : Config(s).bind) out += ",bind=" + OneLine(address, ",=");
    out += fmt::format(",port={}\r\n", port);
  };
  add("tcp", Config(s).port);
  if (!Config(s).unixsocket.empty())
    out += fmt::format("listener{}:name=unix,bind={}\r\n", index++, OneLine(Config(s).unixsocket, ",="));
  add("tls", Config(s).tls_port);
}

}  // namespace tessera::metrics
