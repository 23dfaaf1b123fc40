// What a node remembers of its recent past, for the status page and `tessera-cluster status`. It is always on, and its
// size is bounded. metrics/activity_collector.h feeds it, and metrics/activity_report.h reads it. Loop thread.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include "server/records/last_hour.h"
#include "server/records/latency_histogram.h"
#include "server/records/prefix_proposal.h"
#include "server/records/request_sampler.h"

namespace tessera {

struct CommandRow;
struct KeyPosition;

class ActivityLog {
 public:
  static constexpr int64_t kStallUs = 100'000;

  struct Stall {
    int64_t unix_s, duration_us;
    const CommandRow* command;  // null if no single command has caused it
  };
  struct Event {
    int64_t unix_s, count;  // of the last of several equal events
    std::string text;
  };
  // The statistics of the commands at one moment.
  struct CommandMark {
    struct Counts {
      uint64_t calls = 0;
      int64_t usec = 0;
      LatencyHistogram::Coarse latency;
    };
    int64_t mono_us = 0;
    std::unordered_map<const CommandRow*, Counts> commands = {};
  };

  // Anybody who reaches the metrics port can read the text, so it must not contain keys, values or passwords.
  void AddEvent(std::string text);
  void AddStall(int64_t duration_us, const CommandRow* command);
  // Of an iteration or a transaction. It is left out if one of its commands has stalled.
  void AddEnclosingStall(int64_t duration_us, const CommandRow* command);
  // CONFIG RESETSTAT. The events stay.
  void Reset();

  const std::vector<Event>& events() const { return events_; }
  const std::vector<Stall>& stalls() const { return stalls_; }

  RequestSampler sampler;
  PrefixProposal script_prefix;
  std::vector<KeyPosition> sampled_keys;  // reused
  LastHour history;
  LastHour::Step totals = {};  // the counters when they were last added to the history
  CommandMark older_mark, newer_mark;
  int64_t requests_per_s = 0;
  // The last write of `tessera-cluster copy`.
  int64_t copy_written_us = 0;
  uint64_t copy_client_id = 0;

 private:
  std::vector<Event> events_;
  std::vector<Stall> stalls_;
  int64_t last_stall_us_ = 0;
};

}  // namespace tessera
