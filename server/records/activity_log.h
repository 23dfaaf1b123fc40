// What a node remembers of its recent past, for the status page and `tessera-cluster status`. It is always on, and its
// size is bounded. metrics/activity_collector.h feeds it, and metrics/activity_report.h reads it. Loop thread.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include "server/records/client_errors.h"
#include "server/records/client_waits.h"
#include "server/records/last_hour.h"
#include "server/records/latency_histogram.h"
#include "server/records/prefix_proposal.h"
#include "server/records/repeated_redirections.h"
#include "server/records/repetition.h"
#include "server/records/request_sampler.h"

namespace tessera {

struct CommandRow;
struct KeyPosition;

class ActivityLog {
 public:
  static constexpr int64_t kStallUs = 100'000;

  struct Stall {
    int64_t unix_s, duration_us, cpu_us;
    const CommandRow* command;  // null if no single command has caused it
    int64_t middle_mono_us;
  };
  struct Event {
    int64_t unix_s, count;  // of the last of several equal events
    std::string text;
  };
  // Of one kind and one subject, within kRepetitionWindowS.
  struct Repeats {
    int64_t count = 0;
    std::string subject;
  };
  // The seconds in which the main thread was never idle, or had to wait long for a processor.
  struct MainThread {
    LastMinute cpu_us, busy_s, starved_s, starved_us;
  };
  struct Flush {
    int64_t mono_us = 0;
    uint64_t keys = 0, hits_before = 0, misses_before = 0;
  };
  // The statistics of the commands at one moment.
  struct CommandMark {
    struct Counts {
      uint64_t calls = 0;
      int64_t usec = 0, interrupted_usec = 0;
      LatencyHistogram::Coarse latency;
    };
    int64_t mono_us = 0;
    std::unordered_map<const CommandRow*, Counts> commands = {};
  };

  // Anybody who reaches the metrics port can read the text, so it must not contain keys, values or passwords.
  void AddEvent(std::string text);
  void AddEvent(std::string text, int64_t unix_s);
  // `subject` is the address of the other node, if there is one.
  void AddRepetition(RepeatedEvent kind, std::string_view subject = {});
  void AddRepetition(RepeatedEvent kind, std::string_view subject, int64_t unix_s);
  Repeats MostRepeats(RepeatedEvent kind, int64_t unix_s) const;
  void AddStall(int64_t duration_us, int64_t cpu_us, const CommandRow* command);
  // Of a transaction, an iteration or a late timer. It replaces the stalls within it, unless they make up half of it.
  void AddEnclosingStall(int64_t duration_us, int64_t cpu_us, const CommandRow* command);
  // CONFIG RESETSTAT. The events stay.
  void Reset();

  int64_t CountRequests() const { return sampler.commands() + errors.rejected_requests() - requests_at_reset_; }
  bool HasImportedLately(int64_t now_us) const { return now_us - imported_us < 2'500'000; }
  const std::vector<Event>& events() const { return events_; }
  const std::vector<Stall>& stalls() const { return stalls_; }

  RequestSampler sampler;
  ClientErrors errors;
  RepeatedRedirections repeated_redirections;
  ClientWaits waits;
  // The shares of errors and waits refer to these. They include what proxy-port has sent to other nodes.
  LastMinute requests;
  int64_t forwarded_requests = 0, counted_forwarded_requests = 0;
  MainThread main_thread;
  LastMinute idle_timeouts, killed_clients, broken_connections, failed_accepts;
  LastMinute unread_trimmed_entries;
  LastMinute replicated_bytes;
  int64_t replicated_offset = 0;                // up to which they are counted
  int64_t cpu_mark_us = 0;                      // ThreadUs() shortly before the running command
  int64_t disk_bytes = 0, free_disk_bytes = 0;  // of dir; 0 if the node does not save
  Flush last_flush;
  bool has_started_empty = false;
  PrefixProposal script_prefix;
  std::vector<KeyPosition> sampled_keys;  // reused
  LastHour history;
  LastHour::Step totals = {};  // the counters when they were last added to the history
  CommandMark older_mark, newer_mark;
  int64_t requests_per_s = 0;
  // The last write of `tessera-cluster copy`.
  int64_t copy_written_us = 0;
  uint64_t copy_client_id = 0;
  uint64_t restore_client_id = 0;  // of `tessera-cluster restore`
  int64_t restored_keys = 0;       // since the history was last updated
  int64_t imported_us = 0;         // when keys last arrived by a restore, a copy or a migration

 private:
  struct Repeatable {
    RepeatedEvent kind;
    std::string subject;
    int64_t unix_s;
  };

  std::vector<Repeatable> repeatables_;
  std::vector<Event> events_;
  std::vector<Stall> stalls_;
  int64_t requests_at_reset_ = 0;
};

}  // namespace tessera
