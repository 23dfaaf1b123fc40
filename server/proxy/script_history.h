// Remembers which scripts have lately needed other shards than that of their declared keys. They start across shards,
// instead of being undone first.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <unordered_map>

#include "cluster/base/hash_prefixes.h"
#include "server/proxy/cross_slot/key_guesses.h"
#include "server/store/hash.h"

namespace tessera::proxy {

class ScriptHistory {
 public:
  // Of EVAL, EVALSHA or FCALL.
  using Argv = std::span<const std::string_view>;

  explicit ScriptHistory(const cluster::HashPrefixes& prefixes) : prefixes_(prefixes) {}

  bool ExpectsOtherShards(Argv script) const { return !runs_left_.empty() && runs_left_.contains(HashOf(script)); }
  // Call it when a script has run across shards.
  void Note(Argv script, bool has_needed_other_shards) {
    if (has_needed_other_shards) {
      if (runs_left_.size() == kScriptsMax) runs_left_.clear();
      runs_left_[HashOf(script)] = kRunsToForget;
    } else if (const auto known = runs_left_.find(HashOf(script)); known != runs_left_.end() && --known->second == 0) {
      runs_left_.erase(known);
    }
  }
  std::shared_ptr<cross_slot::KeyGuesses> GuessesFor(Argv script) {
    if (guesses_.size() == kScriptsWithGuessesMax) guesses_.clear();
    auto& guesses = guesses_[HashOf(script)];
    if (guesses == nullptr) guesses = std::make_shared<cross_slot::KeyGuesses>();
    return guesses;
  }

 private:
  static constexpr size_t kScriptsMax = 1024, kScriptsWithGuessesMax = 256;
  static constexpr uint8_t kRunsToForget = 4;

  // One script may serve queues with and without a hash tag.
  uint64_t HashOf(Argv script) const {
    const bool has_key = script.size() > 3 && script[2] != "0";
    const bool has_hash_tag = has_key && !prefixes_.TagOf(script[3]).empty();
    return store::HashKey(script[1], has_hash_tag ? 1 : 0);
  }

  const cluster::HashPrefixes& prefixes_;
  std::unordered_map<uint64_t, uint8_t> runs_left_;
  std::unordered_map<uint64_t, std::shared_ptr<cross_slot::KeyGuesses>> guesses_;
};

}  // namespace tessera::proxy
