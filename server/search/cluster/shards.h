// The tasks that search runs on all shards, through server/cluster/shards/query.h. shard_requests.cc has the asking
// side, and shard_commands.cc the answering side.
//
//   FT._SHARD task index definition-hash ENVELOPE arguments...  ->  [CLAIM, total, timed out, key, encoded row, ...]
//   FT._APPLY DELETE index definition-hash ENVELOPE ""          ->  [CLAIM, 0, 0]
//
// A last element after the rows means that a pattern had too many words.
// For FT.PROFILE, the arguments end with kProfileRequest, twice for LIMITED. The profile then follows the rows as a row
// whose key is an integer.
// server/cluster/shards/wire.h describes ENVELOPE and CLAIM. Loop thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/search/engine/aggregate/value.h"
#include "server/search/queries/local_query.h"
#include "server/search/queries/profiling.h"

namespace tessera::search {

// A task of FT._APPLY, because the ACL rules that allow FT._SHARD must not allow writes.
inline constexpr std::string_view kDeleteTask = "DELETE";
inline constexpr std::string_view kProfileRequest = "ALLSHARDS";
// The positions in a reply, after the claim.
enum ShardResultPosition : uint8_t { kResultTotal, kResultTimedOut, kResultRows };

struct ShardRow {
  std::string key;
  aggregate::Row values;
};

struct ShardResult {
  uint64_t total = 0;
  bool timed_out = false;
  std::vector<ShardRow> rows;
  bool expansions_cut = false;
  std::vector<aggregate::Value> profiles = {};  // a task gives one at most
};

// ---- on the node that answers for a shard

struct ShardCall {
  std::shared_ptr<LiveIndex> index;
  Arguments arguments;  // at least one
  std::function<bool(std::string_view key)> key_filter;
  // The slots are moving. The result needs a row for each match that `total` counts, so that duplicates can be found.
  bool moving = false;
  Profiling profiling = Profiling::kNone;
  // The task calls this, now or later, or replies with an error.
  std::function<void(protocol::ReplyWriter& reply, const ShardResult& result)> done;
  // The same for many rows. It frees them as it goes.
  std::function<Resumable(protocol::ReplyWriter& reply, ShardResult& result)> done_in_steps;
};

void SearchShard(CommandContext& ctx, const ShardCall& call);
void AggregateShard(CommandContext& ctx, const ShardCall& call);
void HybridShard(CommandContext& ctx, const ShardCall& call);
void SpellingShard(CommandContext& ctx, const ShardCall& call);
void TagValuesShard(CommandContext& ctx, const ShardCall& call);
void InfoShard(CommandContext& ctx, const ShardCall& call);

// ---- on the node that the client has asked

struct ShardQuery {
  std::string task;  // see kQueryTasks
  std::vector<std::string> arguments;
  int64_t timeout_ms = 0;    // for the task itself; 0: none
  bool some_shards = false;  // a missing shard gives a warning instead of an error
  std::shared_ptr<ByteBudget> budget = std::make_shared<ByteBudget>();  // for the replies and their rows
  std::shared_ptr<std::atomic<bool>> expansions_cut;                    // optional; see QueryOptions
  // Optional. Called again and again, in slices of the event loop, until it returns false.
  std::function<bool(std::vector<ShardResult>& results)> merge_some;
  std::function<void(protocol::ReplyWriter& reply, std::vector<ShardResult>& results, std::string_view warning)> reply;
  // In place of `reply`, for many rows.
  std::function<Resumable(protocol::ReplyWriter& reply, std::vector<ShardResult>& results, std::string_view warning)>
      reply_in_steps;
};

// With the limits of the request, and its dialect, whose default may differ between nodes.
ShardQuery ShardQueryFor(std::string_view task, Arguments arguments, const QueryRequest& request);

std::vector<aggregate::Value> TakeProfiles(std::vector<ShardResult>& results);

// Whether documents may be on other shards.
bool SpansShards(const Services& services);
// Blocks the client until the shards have answered. Inside MULTI or a script it replies with an error.
void AskShards(CommandContext& ctx, const LiveIndex& index, ShardQuery query);
// FT.DROPINDEX DD for a client that can be blocked. Every shard deletes its documents first, and the index goes last.
// Otherwise a document could move to a shard that has already dropped the index.
void DropWithDocumentsEverywhere(CommandContext& ctx, std::shared_ptr<LiveIndex> index);

}  // namespace tessera::search
