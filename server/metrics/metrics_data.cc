// Figures of the data: snapshots and the append-only file, counters of what was done.
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/execution/offload/offloads.h"
#include "server/memory/compaction.h"
#include "server/metrics/metrics_rows.h"

#include <algorithm>
#include <numeric>

#include "server/clients/pubsub.h"
#include "server/execution/eviction.h"
#include "server/execution/tracking.h"
#include "server/replication/migrator.h"

namespace tessera::metrics {
namespace {

template <PubSub::Kind kind>
Value Listened(Source s) {
  return static_cast<uint64_t>(s.services.pubsub.size(kind));
}

Value LoadingPercent(Source s) {
  if (!s.persistence.loading) return kAbsent;
  return Real(100 * Ratio(s.persistence.loading_loaded_bytes, s.persistence.loading_total_bytes));
}

Value LoadingStartTime(Source s) {
  if (!s.persistence.loading) return kAbsent;
  return Int(s.now.unix_s() - (s.now.mono_ms() / 1000 - s.persistence.loading_start_s));
}

// Some libraries wait for so long before they ask again.
Value LoadingSecondsLeft(Source s) {
  if (!s.persistence.loading) return kAbsent;
  const int64_t elapsed_s = s.now.mono_ms() / 1000 - s.persistence.loading_start_s;
  if (elapsed_s <= 0) return Int(1);
  const auto loaded = static_cast<int64_t>(s.persistence.loading_loaded_bytes);
  const int64_t left = static_cast<int64_t>(s.persistence.loading_total_bytes) - loaded;
  return Int(std::max<int64_t>(left, 0) * elapsed_s / (loaded + 1));
}

template <auto Member>
Value WhileLoading(Source s) {
  if (!s.persistence.loading) return kAbsent;
  return Int(static_cast<int64_t>(s.persistence.*Member));
}

template <auto Member>
Value WithAof(Source s) {
  if (!s.persistence.aof_enabled) return kAbsent;
  return Int(static_cast<int64_t>(s.persistence.*Member));
}

template <auto Member>
Value Persistence(Source s) {
  return Int(static_cast<int64_t>(s.persistence.*Member));
}

template <auto Member>
Value Count(Source s) {
  return Uint(Counters(s).*Member);
}

template <auto Member>
Value OfProxyPort(Source s) {
  return s.services.config.proxy_port != 0 ? Count<Member>(s) : Value(kAbsent);
}

// A node takes part in transactions if any node has a proxy-port.
bool HasTransactions(Source s) { return s.services.cluster != nullptr && s.services.cluster->transactions().is_used(); }

using P = Durability::Figures;
constexpr MetricRow kPersistence[] = {
    {"loading", kGauge, Persistence<&P::loading>, {"loading_dump_file", "1 while the dataset is being loaded."}},
    {"async_loading",
     kGauge,
     Persistence<&P::async_loading>,
     {"async_loading", "1 while a dataset is loaded beside the one that is served."}},
    {"current_cow_peak", kGauge, Persistence<&P::held_bytes_max>},
    {"current_cow_size", kGauge, Persistence<&P::held_bytes>},
    {"current_cow_size_age", kGauge, Zero},
    {"current_fork_perc", kGauge,
     [](Source s) {
       return Real(100 * Ratio(s.persistence.snapshot_keys_processed, s.persistence.snapshot_keys_total));
     }},
    {"current_save_keys_processed", kGauge, Persistence<&P::snapshot_keys_processed>},
    {"current_save_keys_total", kGauge, Persistence<&P::snapshot_keys_total>},
    {"rdb_changes_since_last_save",
     kGauge,
     Persistence<&P::changes_since_last_save>,
     {"rdb_changes_since_last_save", "Changes since the last snapshot."}},
    {"rdb_bgsave_in_progress",
     kGauge,
     Persistence<&P::bgsave_in_progress>,
     {"rdb_bgsave_in_progress", "1 while a snapshot is being written."}},
    {"rdb_last_save_time",
     kGauge,
     Persistence<&P::last_save_s>,
     {"rdb_last_save_timestamp_seconds", "When the last snapshot was completed."}},
    {"rdb_last_bgsave_status",
     kText,
     [](Source s) { return State(s.persistence.last_bgsave_ok); },
     {"rdb_last_bgsave_status", "1 if the last snapshot succeeded."}},
    {"rdb_last_bgsave_time_sec",
     kGauge,
     Persistence<&P::last_bgsave_time_s>,
     {"rdb_last_bgsave_duration_sec", "Seconds the last snapshot took; -1: none yet."}},
    {"rdb_current_bgsave_time_sec",
     kGauge,
     Persistence<&P::current_bgsave_time_s>,
     {"rdb_current_bgsave_duration_sec", "Seconds the running snapshot has taken; -1: none."}},
    {"rdb_saves", kCounter, Count<&Stats::rdb_saves>, {"rdb_saves_total", "Snapshots written."}},
    {"rdb_last_cow_size",
     kGauge,
     Persistence<&P::rdb_last_held_bytes>,
     {"rdb_last_cow_size_bytes", "Peak memory held by the last snapshot."}},
    {"rdb_last_load_keys_expired",
     kGauge,
     Persistence<&P::last_load_keys_expired>,
     {"rdb_last_load_expired_keys", "Keys found expired when loading."}},
    {"rdb_last_load_keys_loaded",
     kGauge,
     Persistence<&P::last_load_keys_loaded>,
     {"rdb_last_load_loaded_keys", "Keys loaded."}},
    {"aof_enabled", kGauge, Persistence<&P::aof_enabled>, {"aof_enabled", "1 if the append-only file is on."}},
    {"aof_rewrite_in_progress",
     kGauge,
     Persistence<&P::aof_rewrite_in_progress>,
     {"aof_rewrite_in_progress", "1 while the append-only file is being rewritten."}},
    {"aof_rewrite_scheduled",
     kGauge,
     Persistence<&P::aof_rewrite_scheduled>,
     {"aof_rewrite_scheduled", "1 if a rewrite is scheduled."}},
    {"aof_last_rewrite_time_sec",
     kGauge,
     Persistence<&P::aof_last_rewrite_time_s>,
     {"aof_last_rewrite_duration_sec", "Seconds the last rewrite took; -1: none yet."}},
    {"aof_current_rewrite_time_sec",
     kGauge,
     Persistence<&P::aof_current_rewrite_time_s>,
     {"aof_current_rewrite_duration_sec", "Seconds the running rewrite has taken; -1: none."}},
    {"aof_last_bgrewrite_status",
     kText,
     [](Source s) { return State(s.persistence.aof_last_bgrewrite_ok); },
     {"aof_last_bgrewrite_status", "1 if the last rewrite succeeded."}},
    {"aof_rewrites", kCounter, Count<&Stats::aof_rewrites>},
    {"aof_rewrites_consecutive_failures", kGauge, Persistence<&P::aof_rewrites_failed_in_a_row>},
    {"aof_last_write_status",
     kText,
     [](Source s) { return State(s.persistence.aof_last_write_ok); },
     {"aof_last_write_status", "1 if the last write to the append-only file succeeded."}},
    {"aof_last_cow_size",
     kGauge,
     Persistence<&P::aof_last_held_bytes>,
     {"aof_last_cow_size_bytes", "Peak memory held by the last rewrite."}},
    {"module_fork_in_progress", kGauge, Zero, {"module_fork_in_progress", "Always 0: nothing forks."}},
    {"module_fork_last_cow_size", kGauge, Zero, {"module_fork_last_cow_size", "Always 0: nothing forks."}},
    {"aof_current_size",
     kGauge,
     WithAof<&P::aof_current_size>,
     {"aof_current_size_bytes", "Bytes in the append-only files."}},
    {"aof_base_size",
     kGauge,
     WithAof<&P::aof_base_size>,
     {"aof_base_size_bytes", "Size of the append-only files after the last rewrite."}},
    {"aof_pending_rewrite",
     kGauge,
     WithAof<&P::aof_rewrite_scheduled>,
     {"aof_pending_rewrite", "1 if a rewrite is scheduled."}},
    {"aof_buffer_length",
     kGauge,
     WithAof<&P::aof_buffer_length>,
     {"aof_buffer_length", "Bytes not yet written to the append-only file."}},
    {"aof_pending_bio_fsync",
     kGauge,
     WithAof<&P::aof_pending_bio_fsync>,
     {"aof_pending_bio_fsync", "Syncs of the append-only file in progress."}},
    {"aof_delayed_fsync", kCounter, WithAof<&P::aof_delayed_fsync>, {"aof_delayed_fsync", "Syncs that were late."}},
    {"crash_log_status", kText, [](Source s) -> Value { return std::string(s.persistence.crash_log_status); }},
    {"crash_log_reason", kText, [](Source s) -> Value { return s.persistence.crash_log_reason; }},
    {"crash_log_bytes", kGauge, Persistence<&P::crash_log_bytes>, {"crash_log_bytes", "Size of the crash log."}},
    {"crash_log_pauses",
     kCounter,
     Persistence<&P::crash_log_pauses>,
     {"crash_log_pauses", "Times that the crash log stopped protecting writes, because of the disk or memory."}},
    {"disk_wait_ms",
     kGauge,
     [](Source s) { return Int(s.services.durability.disk_watch().wait_ms()); },
     {"disk_wait_milliseconds",
      "How long the running write or sync of the append-only file, or the running save of nodes.conf, has taken."}},
    {"disk_stalled",
     kGauge,
     [](Source s) { return Int(!s.services.durability.disk_watch().problem().empty()); },
     {"disk_stalled", "1 if the disk hangs or keeps failing. The node is then not ready, and a primary hands over."}},
    {"disk_problem", kText,
     [](Source s) -> Value { return std::string(s.services.durability.disk_watch().problem()); }},
    {"loading_start_time", kGauge, LoadingStartTime},
    {"loading_total_bytes", kGauge, WhileLoading<&P::loading_total_bytes>},
    {"loading_rdb_used_mem", kGauge, WhileLoading<&P::loading_saved_memory>},
    {"loading_loaded_bytes", kGauge, WhileLoading<&P::loading_loaded_bytes>},
    {"loading_loaded_perc", kGauge, LoadingPercent},
    {"loading_eta_seconds", kGauge, LoadingSecondsLeft},
};

template <auto Member>
Value PerSecond(Source s) {
  return Int(std::llround((Counters(s).*Member).value()));
}
template <auto Member>
Value KiloPerSecond(Source s) {
  return Real((Counters(s).*Member).value() / 1024);
}

constexpr MetricRow kStats[] = {
    {"total_connections_received",
     kCounter,
     Count<&Stats::connections_received>,
     {"connections_received_total", "Connections accepted."}},
    {"total_commands_processed",
     kCounter,
     Count<&Stats::commands_processed>,
     {"commands_processed_total", "Commands executed."}},
    {"instantaneous_ops_per_sec", kGauge, PerSecond<&Stats::ops>},
    {"total_net_input_bytes",
     kCounter,
     Count<&Stats::net_input_bytes>,
     {"net_input_bytes_total", "Bytes received from clients."}},
    {"total_net_output_bytes",
     kCounter,
     Count<&Stats::net_output_bytes>,
     {"net_output_bytes_total", "Bytes sent to clients."}},
    {"total_net_repl_input_bytes",
     kCounter,
     Count<&Stats::net_repl_input_bytes>,
     {"net_repl_input_bytes_total", "Bytes received from the primary."}},
    {"total_net_repl_output_bytes",
     kCounter,
     Count<&Stats::net_repl_output_bytes>,
     {"net_repl_output_bytes_total", "Bytes sent to replicas."}},
    {"instantaneous_input_kbps", kGauge, KiloPerSecond<&Stats::input_bytes>},
    {"instantaneous_output_kbps", kGauge, KiloPerSecond<&Stats::output_bytes>},
    {"instantaneous_input_repl_kbps", kGauge, KiloPerSecond<&Stats::repl_input_bytes>},
    {"instantaneous_output_repl_kbps", kGauge, KiloPerSecond<&Stats::repl_output_bytes>},
    {"rejected_connections",
     kCounter,
     Count<&Stats::rejected_connections>,
     {"rejected_connections_total", "Connections refused."}},
    {"sync_full",
     kCounter,
     Count<&Stats::sync_full>,
     {"replica_resyncs_full", "Full synchronisations served to replicas."}},
    {"sync_partial_ok",
     kCounter,
     Count<&Stats::sync_partial_ok>,
     {"replica_partial_resync_accepted", "Partial resynchronisations accepted."}},
    {"sync_partial_err",
     kCounter,
     Count<&Stats::sync_partial_err>,
     {"replica_partial_resync_denied", "Partial resynchronisations refused."}},
    {"expired_keys", kCounter, Count<&Stats::expired_keys>, {"expired_keys_total", "Keys that expired."}},
    {"expired_subkeys", kCounter, Count<&Stats::expired_fields>, {"expired_subkeys_total", "Fields that expired."}},
    {"expired_stale_perc",
     kGauge,
     [](Source) { return Real(0); },
     {"expired_stale_percentage", "Always 0: expired keys are not found by sampling."}},
    {"expired_time_cap_reached_count",
     kCounter,
     Count<&Stats::expired_time_cap_reached>,
     {"expired_time_cap_reached_total", "Expiry cycles that reached their time limit."}},
    {"expire_cycle_cpu_milliseconds",
     kCounter,
     [](Source s) { return Uint(Counters(s).expire_cycle_us / 1000); },
     {"expire_cycle_cpu_time_ms_total", "Milliseconds spent on expired keys."}},
    {"evicted_keys",
     kCounter,
     Count<&Stats::evicted_keys>,
     {"evicted_keys_total", "Keys evicted because of maxmemory."}},
    {"evicted_clients",
     kCounter,
     Count<&Stats::evicted_clients>,
     {"evicted_clients_total", "Clients closed because of maxmemory-clients."}},
    {"buffer_waits",
     kCounter,
     Count<&Stats::buffer_waits>,
     {"buffer_waits_total", "Times that requests had to wait because the buffers exceeded their budget."}},
    {"long_commands",
     kCounter,
     Count<&Stats::long_commands>,
     {"long_commands_total", "Commands above long-command-threshold that ran while other clients were served."}},
    {"long_command_restarts",
     kCounter,
     Count<&Stats::long_command_restarts>,
     {"long_command_restarts_total", "Times that a long command started again, mostly because its keys had changed."}},
    {"long_commands_in_progress",
     kGauge,
     [](Source s) { return Uint(s.services.offloads.size()); },
     {"long_commands_in_progress", "Long commands that run or wait for a worker."}},
    {"dropped_snapshots",
     kCounter,
     Count<&Stats::dropped_snapshots>,
     {"dropped_snapshots_total", "Snapshots that were ended because they exceeded the budget for buffers."}},
    {"evicted_scripts",
     kCounter,
     Count<&Stats::evicted_scripts>,
     {"evicted_scripts_total", "EVAL scripts evicted from the script cache."}},
    {"total_eviction_exceeded_time",
     kCounter,
     [](Source s) { return Int(s.services.eviction.exceeded_total_ms(MonotonicUs())); },
     {"eviction_exceeded_time_ms_total", "Milliseconds spent above maxmemory."}},
    {"current_eviction_exceeded_time",
     kGauge,
     [](Source s) { return Int(s.services.eviction.exceeded_now_ms(MonotonicUs())); },
     {"current_eviction_exceeded_time_ms",
      "Milliseconds since memory use last rose above maxmemory; 0 while below it."}},
    {"keyspace_hits", kCounter, Count<&Stats::keyspace_hits>, {"keyspace_hits_total", "Reads that found their key."}},
    {"keyspace_misses",
     kCounter,
     Count<&Stats::keyspace_misses>,
     {"keyspace_misses_total", "Reads that did not find their key."}},
    {"pubsub_channels", kGauge, Listened<PubSub::Kind::kChannel>, {"pubsub_channels", "Channels with a subscriber."}},
    {"pubsub_patterns", kGauge, Listened<PubSub::Kind::kPattern>, {"pubsub_patterns", "Patterns with a subscriber."}},
    {"pubsubshard_channels",
     kGauge,
     Listened<PubSub::Kind::kShardChannel>,
     {"pubsubshard_channels", "Shard channels with a subscriber."}},
    {"latest_fork_usec", kGauge, Zero, {"latest_fork_seconds", "Always 0: saving does not fork.", 1e-6}},
    {"total_forks", kCounter, Zero},
    {"migrate_cached_sockets",
     kGauge,
     [](Source s) -> Value { return static_cast<uint64_t>(s.services.migrator.idle_connections()); },
     {"migrate_cached_sockets_total", "Connections MIGRATE keeps open."}},
    {"slave_expires_tracked_keys",
     kGauge,
     Zero,
     {"slave_expires_tracked_keys", "Always 0: keys with a TTL on a writable replica are not counted."}},
    {"active_defrag_hits", kCounter, Count<&Stats::defrag_hits>, {"defrag_hits", "Blocks that compaction moved."}},
    {"active_defrag_misses",
     kCounter,
     Count<&Stats::defrag_misses>,
     {"defrag_misses", "Blocks that compaction left in place."}},
    {"active_defrag_key_hits",
     kCounter,
     Count<&Stats::defrag_key_hits>,
     {"defrag_key_hits", "Keys of which compaction moved a block."}},
    {"active_defrag_key_misses",
     kCounter,
     Count<&Stats::defrag_key_misses>,
     {"defrag_key_misses", "Keys that compaction left in place."}},
    {"total_active_defrag_time", kCounter,
     [](Source s) {
       return Uint(
           (s.services.stats.defrag_us + static_cast<uint64_t>(s.services.compaction.running_us(s.now.mono_us))) /
           1000);
     }},
    {"current_active_defrag_time", kGauge,
     [](Source s) { return Int(s.services.compaction.running_us(s.now.mono_us) / 1000); }},
    {"tracking_total_keys",
     kGauge,
     [](Source s) { return Uint(s.services.tracking.keys()); },
     {"tracking_total_keys", "Keys tracked for client-side caching."}},
    {"tracking_total_items",
     kGauge,
     [](Source s) { return Uint(s.services.tracking.items()); },
     {"tracking_total_items", "Pairs of key and client tracked for client-side caching."}},
    {"tracking_total_prefixes",
     kGauge,
     [](Source s) { return Uint(s.services.tracking.prefixes()); },
     {"tracking_total_prefixes", "Prefixes tracked for client-side caching."}},
    {"unexpected_error_replies",
     kCounter,
     Count<&Stats::unexpected_error_replies>,
     {"unexpected_error_replies", "Unexpected errors, such as from commands in the replication stream."}},
    {"total_error_replies", kCounter, Count<&Stats::total_error_replies>, {"total_error_replies", "Error replies."}},
    {"dump_payload_sanitizations",
     kCounter,
     Count<&Stats::dump_payloads_checked>,
     {"dump_payload_sanitizations", "Payloads checked in depth by RESTORE."}},
    {"held_request_retries",
     kCounter,
     [](Source s) { return Uint(s.services.clients.held().retries()); },
     {"held_request_retries", "Requests that were tried again after waiting for a pause, a migration or a lock."}},
    {"total_reads_processed",
     kCounter,
     Count<&Stats::total_reads_processed>,
     {"total_reads_processed", "Reads from sockets of clients."}},
    {"total_writes_processed",
     kCounter,
     Count<&Stats::total_writes_processed>,
     {"total_writes_processed", "Writes to sockets of clients."}},
    {"io_threaded_reads_processed",
     kCounter,
     Count<&Stats::io_threaded_reads>,
     {"io_threaded_reads_processed", "Reads done by I/O threads."}},
    {"io_threaded_writes_processed",
     kCounter,
     Count<&Stats::io_threaded_writes>,
     {"io_threaded_writes_processed", "Writes done by I/O threads."}},
    {"io_threaded_commands_processed",
     kCounter,
     Count<&Stats::io_threaded_commands>,
     {"io_threaded_commands_processed", "Commands that were executed in parallel by the I/O threads."}},
    {"io_threaded_commands_percent",
     kGauge,
     [](Source s) {
       const auto& others = Counters(s).main_thread_commands;
       const uint64_t parallel = Counters(s).io_threaded_commands;
       return Real(100 * Ratio(parallel, std::accumulate(others.begin(), others.end(), parallel)));
     },
     {"io_threaded_commands_percent", "Their share of the clients' commands, while there were I/O threads."}},
    {"io_threads_main_thread_reason", kText,
     [](Source s) {
       const auto& counts = Counters(s).main_thread_commands;
       const auto* most = std::ranges::max_element(counts);
       return Text(*most == 0 ? "none" : kMainThreadReasons[static_cast<size_t>(most - counts.begin())]);
     }},
    {"reply_buffer_shrinks",
     kCounter,
     Zero,
     {"reply_buffer_shrinks_total", "Always 0: resizing of output buffers is not counted."}},
    {"reply_buffer_expands",
     kCounter,
     Zero,
     {"reply_buffer_expands_total", "Always 0: resizing of output buffers is not counted."}},
    {"client_query_buffer_limit_disconnections",
     kCounter,
     Count<&Stats::client_query_buffer_limit_disconnections>,
     {"client_query_buffer_limit_disconnections_total", "Clients closed because of client-query-buffer-limit."}},
    {"client_output_buffer_limit_disconnections",
     kCounter,
     Count<&Stats::client_output_buffer_limit_disconnections>,
     {"client_output_buffer_limit_disconnections_total", "Clients closed because of client-output-buffer-limit."}},
    {"eventloop_cycles",
     kCounter,
     Count<&Stats::eventloop_cycles>,
     {"eventloop_cycles_total", "Iterations of the event loop."}},
    {"eventloop_duration_sum",
     kCounter,
     Count<&Stats::eventloop_duration_us>,
     {"eventloop_duration_seconds_total", "Seconds the event loop worked.", 1e-6}},
    {"eventloop_duration_cmd_sum",
     kCounter,
     Count<&Stats::eventloop_commands_us>,
     {"eventloop_commands_duration_seconds_total", "Seconds the event loop executed commands.", 1e-6}},
    {"instantaneous_eventloop_cycles_per_sec",
     kGauge,
     PerSecond<&Stats::cycles>,
     {"instantaneous_eventloop_cycles_per_sec", "Current iterations of the event loop per second."}},
    {"instantaneous_eventloop_duration_usec",
     kGauge,
     [](Source s) {
       const double cycles = Counters(s).cycles.value();
       return Uint(cycles == 0 ? 0 : static_cast<uint64_t>(Counters(s).cycles_us.value() / cycles));
     },
     {"instantaneous_eventloop_duration_usec", "Current duration of an event loop iteration, in microseconds."}},
    {"acl_access_denied_auth",
     kCounter,
     Count<&Stats::acl_access_denied_auth>,
     {"acl_access_denied_auth_total", "Passwords refused."}},
    {"acl_access_denied_cmd",
     kCounter,
     Count<&Stats::acl_access_denied_cmd>,
     {"acl_access_denied_cmd_total", "Commands denied by ACL rules."}},
    {"acl_access_denied_key",
     kCounter,
     Count<&Stats::acl_access_denied_key>,
     {"acl_access_denied_key_total", "Key accesses denied by ACL rules."}},
    {"acl_access_denied_channel",
     kCounter,
     Count<&Stats::acl_access_denied_channel>,
     {"acl_access_denied_channel_total", "Channel accesses denied by ACL rules."}},
    {"acl_access_denied_tls_cert",
     kCounter,
     Count<&Stats::acl_access_denied_tls_cert>,
     {"acl_access_denied_tls_cert_total", "Client certificates that did not name an enabled user."}},
    {"proxy_forwarded_requests",
     kCounter,
     OfProxyPort<&Stats::proxy_forwarded>,
     {"proxy_forwarded_requests_total", "Requests that proxy-port has sent to a node, this one included."}},
    {"proxy_retried_requests",
     kCounter,
     OfProxyPort<&Stats::proxy_retried>,
     {"proxy_retried_requests_total", "Requests that proxy-port has sent after a redirection or a wait."}},
    {"proxy_timed_out_requests",
     kCounter,
     OfProxyPort<&Stats::proxy_timed_out>,
     {"proxy_timed_out_requests_total", "Requests on proxy-port that failed because no shard served them."}},
    {"proxy_unknown_outcomes",
     kCounter,
     OfProxyPort<&Stats::proxy_unknown_outcomes>,
     {"proxy_unknown_outcomes_total", "Writes on proxy-port whose shard was lost before it replied."}},
    {"proxy_unreachable_shards",
     kGauge,
     OfProxyPort<&Stats::proxy_unreachable_shards>,
     {"proxy_unreachable_shards", "Shards to which proxy-port has no link."}},
    {"proxy_cut_off",
     kGauge,
     [](Source s) { return Config(s).proxy_port != 0 ? Flag(!Counters(s).proxy_cut_off_reason.empty()) : Value(kAbsent); },
     {"proxy_cut_off", "1 if this node is not ready, because the proxy-port of another node reaches more shards."}},
    {"proxy_cross_slot_commands",
     kCounter,
     OfProxyPort<&Stats::cross_slot_commands>,
     {"proxy_cross_slot_commands_total", "Atomic commands and transactions on proxy-port with keys of several slots."}},
    {"proxy_cross_shard_commands",
     kCounter,
     OfProxyPort<&Stats::cross_shard_commands>,
     {"proxy_cross_shard_commands_total", "Atomic commands and transactions with keys of several shards."}},
    {"proxy_copied_bytes",
     kCounter,
     OfProxyPort<&Stats::cross_slot_copied_bytes>,
     {"proxy_copied_bytes_total", "Size of the values that commands with keys of several slots have copied."}},
    {"proxy_open_transactions",
     kGauge,
     [](Source s) {
       return HasTransactions(s) ? Value(s.services.cluster->transactions().open_count()) : Value(kAbsent);
     },
     {"proxy_open_transactions", "Transactions across slots that hold or await a lock, or have a record here."}},
    {"proxy_recent_transactions",
     kGauge,
     [](Source s) {
       return HasTransactions(s) ? Flag(s.services.cluster->transactions().HasRecentWrites()) : Value(kAbsent);
     },
     {"proxy_recent_transactions", "1 if a transaction across shards has written here within the last minute."}},
    {"proxy_transaction_recoveries",
     kCounter,
     [](Source s) { return HasTransactions(s) ? Count<&Stats::cross_shard_recoveries>(s) : Value(kAbsent); },
     {"proxy_transaction_recoveries_total", "Steps of transactions that this shard took without their entry node."}},
};

}  // namespace

constinit const std::span<const MetricRow> kPersistenceRows = kPersistence;
constinit const std::span<const MetricRow> kStatsRows = kStats;

}  // namespace tessera::metrics
