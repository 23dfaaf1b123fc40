// The asking side of shards.h.
#include <algorithm>
#include <unordered_set>
#include <utility>

#include "server/clients/blocking.h"
#include "server/search/cluster/shards.h"
#include "server/search/engine/aggregate/stages.h"
#include "server/search/state.h"
#include "server/shards/query.h"
#include "server/shards/shared_catalog.h"

namespace tessera::search {
namespace {

// What a shard gets on top of the query's timeout, for the network and its other clients.
constexpr int64_t kShardSlackMs = 5000;
constexpr int64_t kDeletionTimeoutMs = 120'000;

// For a task on one index, which every shard must have with the same definition.
class IndexMerge : public shards::Merge {
 public:
  IndexMerge(const Services& services, std::string_view command, std::string task, std::string index)
      : indexes_(StateOf(services).shared_indexes),
        shared_(services.shared),
        command_(command),
        task_(std::move(task)),
        index_(std::move(index)) {}

  Error Begin(shards::ShardTask& task) override {
    const uint64_t hash = indexes_.Hash(index_);
    if (hash == 0) return MissingIndexError(index_);
    task.name = {std::string(command_), task_, index_, std::to_string(hash)};
    return {};
  }
  bool Add(std::span<protocol::Reply> /*results*/, bool /*moving*/) override { return true; }
  void OnNotReady(const cluster::NodeId& node) override { shared_.CompareSoon(node); }

 private:
  SharedIndexes& indexes_;
  shards::SharedCatalog& shared_;
  const std::string_view command_;
  const std::string task_, index_;
};

class RowMerge final : public IndexMerge {
 public:
  RowMerge(const Services& services, std::string index, ShardQuery query)
      : IndexMerge(services, "FT._SHARD", query.task, std::move(index)), query_(std::move(query)) {}

  Error Begin(shards::ShardTask& task) override {
    results_.clear();
    moving_.emplace();
    moving_keys_.clear();
    timed_out_ = false;
    return IndexMerge::Begin(task);
  }

  bool Add(std::span<protocol::Reply> results, bool moving) override {
    if (results.size() < kResultRows) return false;
    ShardResult& result = moving ? *moving_ : results_.emplace_back();
    result.total = static_cast<uint64_t>(results[kResultTotal].integer);
    result.timed_out |= results[kResultTimedOut].integer != 0;
    timed_out_ |= result.timed_out;
    for (size_t i = kResultRows; i + 1 < results.size(); i += 2) {
      std::string& key = results[i].text;
      if (moving && !moving_keys_.insert(key).second) continue;
      std::optional<aggregate::Row> values = aggregate::DecodeRow(results[i + 1].text);
      if (!values) return false;
      if (!query_.budget->Take(aggregate::MemoryBytesOf(*values) + sizeof(ShardRow) + key.size())) break;
      result.rows.push_back({std::move(key), std::move(*values)});
    }
    return true;
  }

  bool FinishSome() override {
    if (moving_) {
      moving_->total = moving_->rows.size();
      results_.push_back(*std::exchange(moving_, std::nullopt));
    }
    return query_.merge_some != nullptr && query_.merge_some(results_);
  }

  void Reply(protocol::ReplyWriter& reply, const shards::Outcome& outcome) {
    if (outcome.error) return reply.Error(outcome.error.text());
    std::string_view warning = timed_out_ ? kTimeoutError : "";
    if (outcome.missing) warning = shards::ReasonOf(outcome.missing);
    query_.reply(reply, results_, warning);
  }

 private:
  const ShardQuery query_;
  std::vector<ShardResult> results_;
  std::optional<ShardResult> moving_;  // of all moving slots, until it joins the others
  std::unordered_set<std::string> moving_keys_;
  bool timed_out_ = false;
};

// FT.DROPINDEX DD. Owned by the blocked session, so that a client that leaves cancels it.
class ClusterDeletion {
 public:
  ClusterDeletion(const CommandContext& ctx, std::shared_ptr<LiveIndex> live)
      : shared_(ctx.services.shared), blocking_(ctx.services.blocking), session_(ctx.session), live_(std::move(live)) {
    const auto merge =
        std::make_shared<IndexMerge>(ctx.services, "FT._APPLY", std::string(kDeleteTask), live_->schema().name);
    call_ = shards::StartQuery(ctx, {.arguments = {""}, .timeout_ms = kDeletionTimeoutMs, .allow_partial = true}, merge,
                               [this](const shards::Outcome& outcome) { DropIndex(outcome); });
  }

  void Reply(protocol::ReplyWriter& reply) const {
    error_ ? reply.Error(error_.text()) : ReplyToDeletion(reply, complete_);
  }

 private:
  void DropIndex(const shards::Outcome& outcome) {
    if (live_->dropped) return End(std::string(kDroppedError));
    // An older node refuses the task, and deletes its documents with the index.
    if (outcome.error && outcome.error.code() != ErrorCode::kOther) return End(outcome.error);
    const shards::Change removal = {
        .entry = kIndexLetter + live_->schema().name, .version = shared_.NextVersion(), .cascades = true};
    call_ = shared_.Broadcast({removal}, [this, missed = bool{outcome.missing}](const Error& error, bool complete) {
      complete_ = complete && !missed;
      End(live_->dropped ? Error() : error);
    });
  }

  // Destroys this object.
  void End(Error error) {
    error_ = std::move(error);
    blocking_.Wake(session_, WakeReason::kReady);
  }

  shards::SharedCatalog& shared_;
  Blocking& blocking_;
  Session& session_;
  const std::shared_ptr<LiveIndex> live_;
  Error error_ = std::string(kTimeoutError);  // after CLIENT UNBLOCK
  bool complete_ = false;
  std::unique_ptr<shards::Call> call_;
};

}  // namespace

ShardQuery ShardQueryFor(std::string_view task, Arguments arguments, const QueryRequest& request) {
  ShardQuery query = {.task = std::string(task),
                      .arguments = {arguments.begin(), arguments.end()},
                      .timeout_ms = request.timeout_ms,
                      .some_shards = request.some_shards,
                      .budget = request.query.options.budget};
  query.arguments.insert(query.arguments.end(), {"DIALECT", std::to_string(request.query.options.dialect), "TIMEOUT",
                                                 std::to_string(request.timeout_ms)});
  return query;
}

bool SpansShards(const Services& services) { return !services.shards.HasAllKeys(); }

void AskShards(CommandContext& ctx, const LiveIndex& index, ShardQuery query) {
  shards::ShardTask task = {
      .arguments = std::move(query.arguments),
      .timeout_ms = query.timeout_ms == 0 ? 0 : std::min<int64_t>(query.timeout_ms, INT32_MAX) + kShardSlackMs,
      .allow_partial = query.some_shards,
      .budget = query.budget};
  const auto merge = std::make_shared<RowMerge>(ctx.services, index.schema().name, std::move(query));
  shards::AskShards(ctx, std::move(task), merge, [merge](protocol::ReplyWriter& reply, const shards::Outcome& outcome) {
    merge->Reply(reply, outcome);
  });
}

void DropWithDocumentsEverywhere(CommandContext& ctx, std::shared_ptr<LiveIndex> index) {
  const auto deletion = std::make_shared<ClusterDeletion>(ctx, std::move(index));
  ctx.services.blocking.Block(ctx.session, BlockKind::kExternal, 0, [deletion](Session& session, WakeReason reason) {
    if (!ReplyIfForced(session, reason)) deletion->Reply(session.reply);
  });
}

}  // namespace tessera::search
