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
  }
  std::string name;
  int64_t calls = 0, usec = 0, p99_usec = 0;
};

// The part that a key, a client or a user has in the sampled requests.
struct Share {
  static void ForEachField(auto& self, auto visit) {
    visit("name", self.name);
    visit("samples", self.samples);
    visit("requests_per_s", self.requests_per_s);
    visit("usec_per_s", self.usec_per_s);
  }
  std::string name;
  int64_t samples = 0, requests_per_s = 0, usec_per_s = 0;
};

// An entry of the slow log, or a stall.
struct SlowWork {
  static void ForEachField(auto& self, auto visit) {
    visit("time", self.unix_s);
    visit("usec", self.usec);
    visit("command", self.command);
    visit("client", self.client);
  }
  int64_t unix_s = 0, usec = 0;
  std::string command, client;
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
};

}  // namespace tessera::status
