// Counters of one node since start or CONFIG RESETSTAT; INFO and the metrics table read them. Plain numbers, loop
// thread.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <unordered_map>
#include <utility>

#include "server/records/latency_histogram.h"
#include "server/records/main_thread_reason.h"

namespace tessera {

struct CommandRow;

struct Stats {
  // A rate over the last 16 samples of 100 ms, as INFO's instantaneous_* show it.
  struct Rate {
    std::array<double, 16> samples{};
    int next = 0;
    uint64_t last_total = 0;
    int64_t last_us = 0;
    void Sample(int64_t now_us, uint64_t total) {
      if (last_us != 0 && now_us > last_us) {
        samples[next] = static_cast<double>(total - last_total) * 1e6 / static_cast<double>(now_us - last_us);
        next = (next + 1) % static_cast<int>(samples.size());
      }
      last_us = now_us;
      last_total = total;
    }
    double value() const {
      double sum = 0;
      for (double s : samples) sum += s;
      return sum / static_cast<double>(samples.size());
    }
  };

  struct PerCommand {
    uint64_t calls = 0, rejected_calls = 0, failed_calls = 0;
    int64_t usec = 0;
    int64_t interrupted_usec = 0;  // the part in which the thread had no processor; only slow calls are measured
    LatencyHistogram latency;
  };

  int64_t started_unix_ms = 0;
  int64_t started_us = 0;

  uint64_t connections_received = 0, commands_processed = 0, rejected_connections = 0;
  uint64_t net_input_bytes = 0, net_output_bytes = 0;
  uint64_t net_repl_input_bytes = 0, net_repl_output_bytes = 0;
  uint64_t keyspace_hits = 0, keyspace_misses = 0;
  uint64_t buffer_waits = 0, dropped_snapshots = 0;
  uint64_t long_commands = 0, long_command_restarts = 0;
  uint64_t expired_keys = 0, expired_fields = 0, evicted_keys = 0, evicted_clients = 0, evicted_scripts = 0;
  uint64_t expired_time_cap_reached = 0;
  uint64_t expire_cycle_us = 0;
  // Blocks and keys that compaction moved, or looked at and left in place.
  uint64_t defrag_hits = 0, defrag_misses = 0, defrag_key_hits = 0, defrag_key_misses = 0;
  uint64_t defrag_us = 0;  // duration of the passes that have ended
  uint64_t sync_full = 0, sync_partial_ok = 0, sync_partial_err = 0;
  uint64_t total_error_replies = 0, unexpected_error_replies = 0;
  uint64_t acl_access_denied_auth = 0, acl_access_denied_cmd = 0;
  uint64_t acl_access_denied_key = 0, acl_access_denied_channel = 0;
  uint64_t acl_access_denied_tls_cert = 0;
  uint64_t client_query_buffer_limit_disconnections = 0, client_output_buffer_limit_disconnections = 0;
  uint64_t dropped_replicas = 0;  // a part of the latter
  uint64_t total_reads_processed = 0, total_writes_processed = 0;
  uint64_t io_threaded_reads = 0, io_threaded_writes = 0, io_threaded_commands = 0;
  std::array<uint64_t, kMainThreadReasons.size()> main_thread_commands{};  // while there are I/O threads
  int64_t io_threads_used_us = 0;  // when there was last enough to do for them
  uint64_t eventloop_cycles = 0, eventloop_duration_us = 0, eventloop_commands_us = 0;
  uint64_t proxy_forwarded = 0, proxy_retried = 0, proxy_timed_out = 0, proxy_unknown_outcomes = 0;  // requests
  uint64_t proxy_unreachable_shards = 0, proxy_waiting_clients = 0;
  std::string proxy_cut_off_reason;  // empty unless another entry node reaches more shards
  uint64_t cross_slot_commands = 0, cross_shard_commands = 0, cross_slot_copied_bytes = 0;  // on their entry node
  uint64_t cross_shard_recoveries = 0;
  uint64_t rdb_saves = 0, aof_rewrites = 0;  // that succeeded
  uint64_t dirty = 0;  // changes of keys since start; the save points and rdb_changes_since_last_save count from it
  size_t peak_memory = 0;
  uint64_t freed_keys_at_reset = 0;  // of Keyspace::freed_keys

  Rate ops, input_bytes, output_bytes, repl_input_bytes, repl_output_bytes;
  Rate cycles, cycles_us;  // of the event loop

  std::unordered_map<const CommandRow*, PerCommand> per_command;
  // The same as per_command[&row], mostly without a search.
  [[gnu::always_inline]] PerCommand& Of(const CommandRow& row) {
    constexpr uint64_t kSpread = 0x9e3779b97f4a7c15;
    auto& [known, figures] = recent[(reinterpret_cast<uintptr_t>(&row) * kSpread >> 32) % recent.size()];
    if (known != &row) [[unlikely]] {
      figures = &Search(row);
      known = &row;
    }
    return *figures;
  }
  [[gnu::noinline]] PerCommand& Search(const CommandRow& row) { return per_command[&row]; }
  std::array<std::pair<const CommandRow*, PerCommand*>, 64> recent{};
  std::map<std::string, uint64_t, std::less<>> errors;  // by first word, at most 128 kinds
  uint64_t dump_payloads_checked = 0;

  // CONFIG RESETSTAT. What is no statistic stays: start, changes since start, the peak of memory.
  void Reset() {
    Stats fresh;
    fresh.started_unix_ms = started_unix_ms;
    fresh.started_us = started_us;
    fresh.proxy_cut_off_reason = proxy_cut_off_reason;
    fresh.dirty = dirty;
    fresh.peak_memory = peak_memory;
    *this = std::move(fresh);
  }
};

}  // namespace tessera
