// What chance has given to a request with a script: math.random, TIME, and the choices of commands such as SPOP.
//
// Such a request may be undone and repeated (tentative_run.h), and its draws may be the cause. If it drew again, the
// outcomes that need another shard would become rare. So all its runs get the same draws, on whichever node.
#pragma once

#include <cstdint>
#include <optional>

#include "server/rows/command.h"
#include "server/store/keyspace.h"

namespace tessera {

struct Draws {
  // Before another run.
  void Rewind() {
    commands = 0;
    lua_state = first_lua_state;
  }
  // Scripts use the last digits as a random number, so those stay. The rest advances, because another script may have
  // stored its own time meanwhile, and a rate limiter must not see the clock go back.
  int64_t TimeUs(int64_t now_us) {
    constexpr int64_t kStepUs = 100;
    if (first_time_us == 0) first_time_us = now_us;
    return now_us - (now_us - first_time_us) % kStepUs;
  }
  // Each command has a seed of its own, because it may run on another node than the one before it.
  uint64_t command_seed() const { return seed + commands; }

  uint64_t seed = 0;
  std::optional<uint64_t> first_lua_state = {};  // of math.random
  int64_t first_time_us = 0;                     // 0: no run has called TIME
  uint64_t commands_in_place = 0;                // so many have run on the original values, and not on copies

  // ---- of the current run
  uint64_t commands = 0;
  std::optional<uint64_t> lua_state = {};  // nothing: it uses the node's generator
};

// While it lives, the keyspace makes the choices of the run's next command. Without `draws` it does nothing.
class CommandDraws {
 public:
  CommandDraws(store::Keyspace& keyspace, Draws* draws) : keyspace_(keyspace), is_active_(draws != nullptr) {
    if (!is_active_) return;
    ++draws->commands;
    own_state_ = keyspace.ExchangeChoiceState(draws->command_seed());
  }
  ~CommandDraws() {
    if (is_active_) keyspace_.ExchangeChoiceState(own_state_);
  }
  CommandDraws(const CommandDraws&) = delete;

 private:
  store::Keyspace& keyspace_;
  const bool is_active_;
  uint64_t own_state_ = 0;
};

// Of the commands that MULTI has queued, only these count as commands of the run.
inline bool CanInfluenceScripts(const CommandRow& row) { return row.has(kWrite) && !row.keys.empty(); }

}  // namespace tessera
