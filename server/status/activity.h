// A node's report of its recent activity: the text of `INFO activity`, and of LATENCY REPORT, which also has the names
// that its user may see. A hidden name is empty. Each item of a list is a line such as "command0:name=get,calls=7", in
// which texts are percent-encoded. memory_profile.h explains ForEachField.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/records/last_hour.h"
#include "server/status/memory_profile.h"
#include "server/status/replies.h"

namespace tessera::status {

struct CommandLoad {
  static void ForEachField(auto& self, auto visit) {
    visit("name", self.name);
    visit("calls", self.calls);
    visit("usec", self.usec);
    visit("p99_usec", self.p99_usec);
    visit("interrupted_usec", self.interrupted_usec);
    visit("upkeep", self.is_upkeep);
  }
  std::string name;
  int64_t calls = 0, usec = 0, p99_usec = 0;
  int64_t interrupted_usec = 0;  // the part of `usec` without a processor
  int64_t is_upkeep = 0;         // rows/upkeep.h

  int64_t cpu_usec() const { return std::max<int64_t>(usec - interrupted_usec, 0); }
};

// The part that a key, a client or a user has in the sampled requests.
struct Share {
  static void ForEachField(auto& self, auto visit) {
    visit("name", self.name);
    visit("samples", self.samples);
    visit("requests_per_s", self.requests_per_s);
    visit("usec_per_s", self.usec_per_s);
    visit("uncacheable", self.uncacheable_samples);
  }
  std::string name;
  int64_t samples = 0, requests_per_s = 0, usec_per_s = 0, uncacheable_samples = 0;
};

// An entry of the slow log, or a stall.
struct SlowWork {
  static void ForEachField(auto& self, auto visit) {
    visit("time", self.unix_s);
    visit("usec", self.usec);
    visit("command", self.command);
    visit("client", self.client);
    visit("interrupted_usec", self.interrupted_usec);
  }
  int64_t unix_s = 0, usec = 0;
  std::string command, client;
  int64_t interrupted_usec = 0;  // of a stall
};

struct Event {
  static void ForEachField(auto& self, auto visit) {
    visit("time", self.unix_s);
    visit("count", self.count);
    visit("text", self.text);
  }
  int64_t unix_s = 0, count = 0;
  std::string text;
};

struct Quantity {
  static void ForEachField(auto& self, auto visit) {
    visit("name", self.name);
    visit("amount", self.amount);
  }
  std::string name;
  int64_t amount = 0;
};

// Counts cover the last minute, and those called "recent" its last seconds.
inline constexpr int64_t kRecentSeconds = 5;

struct ErrorCount {
  static void ForEachField(auto& self, auto visit) {
    visit("code", self.code);
    visit("command", self.command);
    visit("user", self.user);
    visit("client", self.client);
    visit("count", self.count);
    visit("recent", self.recent);
    visit("seconds", self.seconds);
    visit("is_routine", self.is_routine);
  }
  std::string code, command, user, client;
  int64_t count = 0, recent = 0;
  int64_t seconds = 0;  // in which it has occurred
  int64_t is_routine = 0;
};

// See records/client_waits.h.
struct WaitTime {
  static void ForEachField(auto& self, auto visit) {
    visit("cause", self.cause);
    visit("usec", self.usec);
    visit("recent_usec", self.recent_usec);
    visit("stuck_usec", self.stuck_usec);
    visit("seconds", self.seconds);
    visit("longest_usec", self.longest_usec);
  }
  std::string cause;
  int64_t usec = 0, recent_usec = 0, stuck_usec = 0, seconds = 0, longest_usec = 0;
};

// See records/repetition.h.
struct Repeated {
  static void ForEachField(auto& self, auto visit) {
    visit("kind", self.kind);
    visit("subject", self.subject);
    visit("count", self.count);
  }
  std::string kind, subject;
  int64_t count = 0;
};

struct NodeActivity {
  static void ForEachField(auto& self, auto visit) {
    visit("time", self.unix_s);
    visit("requests_per_s", self.requests_per_s);
    visit("command_window_ms", self.command_window_ms);
    visit("command", self.commands);
    visit("samples", self.samples);
    visit("hot_key", self.hot_keys);
    visit("client", self.clients);
    visit("user", self.users);
    visit("slow", self.slow_log);
    visit("stall", self.stalls);
    visit("wait", self.waits);
    visit("unread", self.unread);
    visit("event", self.events);
    visit("read_only_idle_s", self.read_only_idle_s);
    visit("scripts_with_prefix", self.scripts_with_prefix);
    visit("proposed_prefix", self.proposed_prefix);
    visit("keys_without_ttl", self.keys_without_ttl);
    visit("eviction_policy", self.eviction_policy);
    visit("requests", self.requests);
    visit("recent_requests", self.recent_requests);
    visit("failures", self.failures);
    visit("recent_failures", self.recent_failures);
    visit("failure_seconds", self.failure_seconds);
    visit("repeated_redirections", self.repeated_redirections);
    visit("recent_cpu_usec", self.recent_cpu_usec);
    visit("busy_s", self.busy_s);
    visit("starved_s", self.starved_s);
    visit("starved_usec", self.starved_usec);
    visit("unaccepting_s", self.unaccepting_s);
    visit("unread_trimmed_entries", self.unread_trimmed_entries);
    visit("disk_bytes", self.disk_bytes);
    visit("free_disk_bytes", self.free_disk_bytes);
    visit("proxy_port", self.proxy_port);
    visit("has_started_empty", self.has_started_empty);
    visit("flushed_keys", self.flushed_keys);
    visit("hits_since_flush", self.hits_since_flush);
    visit("misses_since_flush", self.misses_since_flush);
    visit("error", self.errors);
    visit("closing", self.closings);
    visit("late_replica", self.late_replicas);
    visit("failing_replica", self.failing_replicas);
    visit("failing_index", self.failing_indexes);
    visit("wait_time", self.wait_times);
    visit("repeated", self.repetitions);
    visit("certificate", self.certificates);
    MemoryProfile::ForEachField(self.memory, visit);
  }

  std::string Encode() const;
  // Nothing if the fields have no such report.
  static std::optional<NodeActivity> Decode(const Fields& fields);

  int64_t unix_s = 0;
  int64_t requests_per_s = 0;  // of clients, so without the writes of a primary
  int64_t command_window_ms = 0;
  std::vector<CommandLoad> commands;
  int64_t samples = 0;
  std::vector<Share> hot_keys, clients, users;
  std::vector<SlowWork> slow_log, stalls;
  std::vector<Quantity> waits;   // how many requests wait for each thing
  std::vector<Quantity> unread;  // the bytes of the clients that do not read
  std::vector<Event> events;
  int64_t read_only_idle_s = 0;     // since the last write of the copy that has made this node read-only
  int64_t scripts_with_prefix = 0;  // that ran across shards, although their keys share a prefix
  std::string proposed_prefix;      // empty if it is hidden
  int64_t keys_without_ttl = 0;
  std::string eviction_policy;  // empty without maxmemory
  MemoryProfile memory;         // from a small sample
  LastHour history;
  int64_t requests = 0, recent_requests = 0;                       // including the rejected ones
  int64_t failures = 0, recent_failures = 0, failure_seconds = 0;  // the errors that are not routine
  int64_t repeated_redirections = 0;                               // see records/repeated_redirections.h
  std::vector<ErrorCount> errors;
  std::vector<ErrorCount> closings;        // of connections; the code is the reason
  std::vector<Quantity> late_replicas;     // the age in seconds of the oldest write that each has not acknowledged
  std::vector<Quantity> failing_replicas;  // the percentage of requests that each has failed
  std::vector<Quantity> failing_indexes;   // how many of its latest documents each has rejected
  std::vector<WaitTime> wait_times;
  int64_t recent_cpu_usec = 0, busy_s = 0, starved_s = 0, starved_usec = 0;  // of the main thread
  int64_t unaccepting_s = 0;           // in which it lacked a file descriptor for a new client
  int64_t unread_trimmed_entries = 0;  // that a consumer group has missed
  int64_t disk_bytes = 0, free_disk_bytes = 0;
  std::vector<Quantity> certificates;  // each option, and the Unix time of its expiry
  std::vector<Repeated> repetitions;
  int64_t proxy_port = 0;
  int64_t has_started_empty = 0;
  int64_t flushed_keys = 0, hits_since_flush = 0, misses_since_flush = 0;  // within 5 minutes
};

}  // namespace tessera::status
