// Runs a task on every shard, and gives the client a complete result or an error. part.h is the answering side.
//
// The task goes to the primaries that own slots, this node included. The results cover each slot once, also while slots
// move (cluster/coverage/coverage.h). If they do not, the query starts again, for about five seconds. The errors are:
//
//   kUnavailable   CLUSTERDOWN  the cluster is down, or a shard did not answer
//   kTryAgain      TRYAGAIN     slots kept moving, or a shard was not ready
//   kCannotBlock   ERR          the command is inside MULTI or a script
//   kOther                      a shard has refused the task itself, or the budget is exceeded
//
// Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>

#include "server/cluster/shards/shards.h"
#include "server/execution/context.h"

namespace tessera::shards {

struct ShardTask {
  Command name;       // the internal command, up to the arguments of wire.h
  Command arguments;  // follow those
  int db = 0;
  int64_t timeout_ms = 0;      // for each shard's answer; 0: none
  bool allow_partial = false;  // a shard that does not answer is left out
  bool all_keys = false;       // the parts include keys that the user may not read, and the merge must check them
  std::shared_ptr<ByteBudget> budget = std::make_shared<ByteBudget>();  // for the replies and the merge
  // It sees a transaction across shards wholly or not at all. If a shard reports such transactions, the query starts
  // again and pauses them. Not with `allow_partial`, because a missing shard may keep one open.
  bool isolated = false;
};

// Combines the results of the shards. It outlives the handler, so it owns all that it needs.
class Merge {
 public:
  virtual ~Merge() = default;
  // Called before each attempt, and must drop the results so far. Their bytes have been returned to the budget. It may
  // update the task. An error ends the query.
  virtual Error Begin(ShardTask& task) = 0;
  // Takes the results of one part, and returns false if they are malformed. Parts that are `moving` may repeat each
  // other's keys.
  virtual bool Add(std::span<protocol::Reply> results, bool moving) = 0;
  // Follows Add. A merge that reads the results only later keeps their responses.
  virtual void Keep(std::vector<Response>& /*responses*/) {}
  // All parts have been added. `missing` is as in Outcome.
  virtual void OnComplete(const Error& /*missing*/) {}
  // This node has replied TRYAGAIN.
  virtual void OnNotReady(const cluster::NodeId& /*node*/) {}
  // Does a little of the work that follows the last part. Returns true if more remains.
  virtual bool FinishSome() { return false; }
};

struct Outcome {
  Error error;           // the query has failed, and the merge is of no use
  Error missing;         // with allow_partial: why a shard was left out
  int64_t merge_us = 0;  // the work of this node in all attempts; each shard records its own part
};

// Blocks the client until the query has ended, and then calls `reply`. If the client cannot be blocked, `reply` gets
// that error at once. The query is cancelled if the client leaves.
void AskShards(CommandContext& ctx, ShardTask task, std::shared_ptr<Merge> merge,
               std::function<void(protocol::ReplyWriter&, const Outcome&)> reply);

// The same for a command that goes on after the query, and blocks its client by itself. `done` is called from the loop.
[[nodiscard]] std::unique_ptr<Call> StartQuery(const CommandContext& ctx, ShardTask task, std::shared_ptr<Merge> merge,
                                               std::function<void(Outcome)> done);

}  // namespace tessera::shards
