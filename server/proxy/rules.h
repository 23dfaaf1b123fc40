// Turns the Forwarding of each command's definition (rows/across_slots.h) into the function that carries it out.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include "server/proxy/merges.h"
#include "server/proxy/wire.h"

namespace tessera::proxy {

class Client;

struct Request {
  Client& client;
  const CommandRow& row;
  Argv argv;
};

// A request that outlives the client's input.
struct KeptRequest {
  explicit KeptRequest(const Request& from)
      : words(from.argv.begin(), from.argv.end()),
        views(words.begin(), words.end()),
        request{from.client, from.row, views} {}
  KeptRequest(const KeptRequest&) = delete;

  const std::vector<std::string> words;
  const std::vector<std::string_view> views;
  const Request request;
};

// Each piece of a command repeats some of its arguments. A command that would repeat more does not split.
inline constexpr size_t kRepeatedBytesMax = 4096;
bool CanSplit(Argv argv, const Splitting& splitting);

struct Rule {
  // Where the command runs inside a transaction.
  enum class InTransaction : uint8_t {
    kShard,
    kEntryNode,
    kBoth,
    kEither,  // on the shard, if the other commands need one
    kAllShards,
    kAfterwards,  // by its own rule, when the shards have executed the other commands
    kOnlyShard,   // as kAfterwards, unless the cluster has only one shard
  };

  // Adds the command's parts to the client's queue, or refuses it. Null: the command runs on the entry node.
  void (*forward)(const Request& request) = nullptr;
  InTransaction in_transaction = InTransaction::kAfterwards;
  // It starts when the client's earlier commands have ended, and the later ones wait for it.
  bool alone = true;
  const CommandRow* parent = nullptr;
};

class Rules {
 public:
  explicit Rules(const CommandTable& commands);

  const Rule& Of(const CommandRow& row) const {
    if (last_ == nullptr || last_->first != &row) last_ = &*rules_.find(&row);
    return last_->second;
  }
  // Full names, for the test of the table.
  const std::vector<std::string>& commands_without_rule() const { return without_rule_; }

 private:
  std::unordered_map<const CommandRow*, Rule> rules_;
  mutable const std::pair<const CommandRow* const, Rule>* last_ = nullptr;
  std::vector<std::string> without_rule_;
};

}  // namespace tessera::proxy
