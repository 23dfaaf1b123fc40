// Finds the most expensive keys by processor time and by bytes of requests and replies, while HOTKEYS is on. The number
// of counters is fixed, so memory does not grow with the keys. A new key replaces the smallest counter and inherits its
// value, so it may be overestimated by that much. Loop thread.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tessera {

// What a command took. A key's part in it is an equal one.
struct CommandCost {
  uint64_t us = 0;
  uint64_t bytes_in = 0, bytes_out = 0;  // request and reply
  uint64_t bytes() const { return bytes_in + bytes_out; }
  CommandCost& operator+=(const CommandCost& other) {
    us += other.us;
    bytes_in += other.bytes_in;
    bytes_out += other.bytes_out;
    return *this;
  }
};

class HotKeys {
 public:
  struct Options {
    bool by_time = false, by_bytes = false;
    size_t count = 10;            // of keys to report
    int64_t duration_ms = 0;      // 0: until it is stopped
    int64_t sample = 1;           // one command in so many is looked at
    std::vector<uint16_t> slots;  // ascending; empty: all
  };
  HotKeys();
  ~HotKeys();

  void Start(Options options, int64_t now_ms);
  // False when nobody watches.
  bool Stop(int64_t now_ms);
  void Reset();
  bool watching(int64_t now_ms);
  bool on() const { return state_ != nullptr && state_->stopped_ms == 0; }

  // `random`: any number. `slot`: of the keys, in a cluster.
  void Add(std::span<const std::string_view> keys, uint16_t slot, const CommandCost& cost, uint64_t random,
           int64_t now_ms);

  using Ranking = std::vector<std::pair<std::string, uint64_t>>;
  struct State {
    Options options;
    int64_t started_ms = 0, stopped_ms = 0;                 // unix; 0: goes on
    int64_t user_ms = 0, system_ms = 0;                     // of the process: at the start, then since it
    CommandCost everything, in_slots, sampled, attributed;  // to keys
  };
  // Null when nothing was watched since Reset.
  const State* state(int64_t now_ms);
  Ranking Largest(bool by_time) const;

 private:
  class Table;
  std::unique_ptr<State> state_;
  std::unique_ptr<Table> by_time_, by_bytes_;
};

}  // namespace tessera
