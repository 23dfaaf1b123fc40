// The asking side of shards.h.
#include <algorithm>
#include <set>
#include <utility>

#include "server/clients/clients.h"
#include "server/cluster/shards/query.h"
#include "server/cluster/shards/shared_catalog.h"
#include "server/config/options.h"
#include "server/execution/offload/staged_reply.h"
#include "server/execution/reply_later.h"
#include "server/search/cluster/shards.h"
#include "server/search/engine/aggregate/stages.h"
#include "server/search/state.h"
#include "server/store/background_free.h"

namespace tessera::search {
namespace {

// What a shard gets on top of the query's timeout, for the network and its other clients.
constexpr int64_t kShardSlackMs = 5000;
constexpr int64_t kDeletionTimeoutMs = 120'000;
// A deletion outlives its client, and holds a connection to each shard.
constexpr size_t kDeletionsMax = 256;

// For a task on one index, which every shard must have with the same definition.
class IndexMerge : public shards::Merge {
 public:
  IndexMerge(const Services& services, std::string_view command, std::string task, std::string index)
      : indexes_(StateOf(services).shared_indexes),
        shared_(services.catalog),
        config_(services.options.config()),
        command_(command),
        task_(std::move(task)),
        index_(std::move(index)) {}

  Error Begin(shards::ShardTask& task) override {
    const uint64_t hash = indexes_.Hash(index_);
    if (hash == 0) return MissingIndexError(config_, index_);
    task.name = {std::string(command_), task_, index_, std::to_string(hash)};
    return {};
  }
  bool Add(std::span<protocol::Reply> /*results*/, bool /*moving*/) override { return true; }
  void OnNotReady(const cluster::NodeId& node) override { shared_.CompareSoon(node); }

 private:
  SharedIndexes& indexes_;
  shards::SharedCatalog& shared_;
  const config::Config& config_;
  const std::string_view command_;
  const std::string task_, index_;
};

class RowMerge final : public IndexMerge {
 public:
  RowMerge(const CommandContext& ctx, std::string index, ShardQuery query)
      : IndexMerge(ctx.services, "FT._SHARD", query.task, std::move(index)),
        keyspace_(ctx.keyspace),
        session_(ctx.session),
        query_(std::move(query)),
        staged_(ctx.reply.version()) {
    staged_.CountIn(ctx.services.clients.buffer_bytes());
  }
  ~RowMerge() override { DropAttempt(); }

  Error Begin(shards::ShardTask& task) override {
    DropAttempt();
    return IndexMerge::Begin(task);
  }

  bool Add(std::span<protocol::Reply> results, bool moving) override {
    if (results.size() < kResultRows) return false;
    attempt_.parts.push_back({results, moving});
    attempt_.elements += results.size();
    size_t bytes = results.size_bytes();
    for (const protocol::Reply& element : results) bytes += element.text.size();
    query_.budget->Take(bytes);
    attempt_.bytes += bytes;
    if (results[kResultTimedOut].integer != 0) attempt_.warning = kTimeoutError;
    if ((results.size() - kResultRows) % 2 != 0 && query_.expansions_cut != nullptr) *query_.expansions_cut = true;
    return true;
  }
  void Keep(std::vector<shards::Response>& responses) override { attempt_.responses.push_back(std::move(responses)); }

  void OnComplete(const Error& missing) override {
    if (missing) attempt_.warning = shards::ReasonOf(missing);
    finishing_ = Finish();
  }
  bool FinishSome() override { return !query_.budget->exceeded() && finishing_.Next(); }

  void Reply(protocol::ReplyWriter& reply, const shards::Outcome& outcome) {
    if (outcome.error) return reply.Error(outcome.error.text());
    query_.reply ? query_.reply(reply, attempt_.results, attempt_.warning) : staged_.MoveTo(session_);
  }

 private:
  struct Part {
    std::span<protocol::Reply> elements;
    bool moving = false;
  };
  struct Attempt {
    std::vector<std::vector<shards::Response>> responses;
    std::vector<Part> parts;
    size_t elements = 0, bytes = 0;
    std::string warning;
    std::vector<ShardResult> results;  // the last is that of all moving slots
    std::set<std::string> moving_keys;
  };

  void DropAttempt() {
    finishing_ = {};
    store::FreeInBackground(keyspace_, attempt_, attempt_.elements, attempt_.bytes);
    attempt_ = {};
  }

  Resumable Finish() {
    std::vector<ShardResult>& results = attempt_.results;
    results.resize(static_cast<size_t>(std::ranges::count(attempt_.parts, false, &Part::moving)) + 1);
    for (size_t stable = 0; const Part& part : attempt_.parts)
      for (Resumable rows = Decode(part, part.moving ? results.back() : results[stable++]); rows.Next();) co_yield {};
    results.back().total = results.back().rows.size();
    co_yield {};  // the query ends here if its budget is exceeded
    while (query_.merge_some && query_.merge_some(results)) co_yield {};
    if (query_.reply) co_return;
    for (Resumable reply = query_.reply_in_steps(staged_.writer(), results, attempt_.warning); reply.Next();)
      co_yield {};
  }

  Resumable Decode(const Part& part, ShardResult& result) {
    ByteBudget& budget = *query_.budget;
    result.total = static_cast<uint64_t>(part.elements[kResultTotal].integer);
    result.timed_out |= part.elements[kResultTimedOut].integer != 0;
    result.rows.reserve(part.elements.size() / 2);
    for (size_t i = kResultRows; i + 1 < part.elements.size(); i += 2) {
      co_yield {};
      std::string& key = part.elements[i].text;
      const bool is_profile = part.elements[i].type == protocol::Reply::Type::kInteger;
      if (part.moving && !is_profile && !attempt_.moving_keys.insert(key).second) continue;
      const std::string encoded = std::move(part.elements[i + 1].text);
      budget.Return(encoded.size());
      std::optional<aggregate::Row> values = aggregate::DecodeRow(encoded);
      if (!values) budget.Fail("CLUSTERDOWN A shard's reply is not valid");
      if (!values || !budget.Take(aggregate::MemoryBytesOf(*values) + sizeof(ShardRow))) continue;
      if (is_profile)
        std::ranges::move(*values, std::back_inserter(result.profiles));
      else
        result.rows.push_back({std::move(key), std::move(*values)});
    }
  }

  store::Keyspace& keyspace_;
  Session& session_;
  const ShardQuery query_;
  Attempt attempt_;
  StagedReply staged_;
  Resumable finishing_;
};

// The client's permissions were checked for one index, so no attempt may use a later one of the same name.
class DeletionMerge final : public IndexMerge {
 public:
  DeletionMerge(const Services& services, std::shared_ptr<LiveIndex> live)
      : IndexMerge(services, "FT._APPLY", std::string(kDeleteTask), live->schema().name), live_(std::move(live)) {}

  Error Begin(shards::ShardTask& task) override {
    if (live_->dropped) return std::string(kDroppedError);
    if (Error error = IndexMerge::Begin(task)) return error;
    if (first_command_.empty()) first_command_ = task.name;
    if (task.name == first_command_) return {};
    return {ErrorCode::kTryAgain, "TRYAGAIN The index has changed while its documents were being deleted"};
  }

 private:
  const std::shared_ptr<LiveIndex> live_;
  shards::Command first_command_;
};

// FT.DROPINDEX DD. It goes on if its client leaves, or the index would stay without its documents.
class ClusterDeletion final : public shards::Call {
 public:
  using Done = std::function<void(Error error, bool complete)>;

  ClusterDeletion(const CommandContext& ctx, std::shared_ptr<LiveIndex> live, Done done)
      : state_(StateOf(ctx.services)), shared_(ctx.services.catalog), live_(std::move(live)), done_(std::move(done)) {
    call_ = shards::StartQuery(ctx, {.arguments = {""}, .timeout_ms = kDeletionTimeoutMs, .allow_partial = true},
                               std::make_shared<DeletionMerge>(ctx.services, live_),
                               [this](const shards::Outcome& outcome) { DropIndex(outcome); });
  }

 private:
  void DropIndex(const shards::Outcome& outcome) {
    if (live_->dropped) return End(std::string(kDroppedError), false);
    if (outcome.error) return End(outcome.error, false);
    const bool missed = bool{outcome.missing};
    const shards::Change removal = {
        .entry = kIndexLetter + live_->schema().name, .version = shared_.NextVersion(), .cascades = true};
    // A shard that has not answered is not waited for as long a second time.
    call_ = shared_.Broadcast(
        {removal},
        [this, missed](const Error& error, bool complete) {
          End(live_->dropped ? Error() : error, complete && !missed);
        },
        /*awaits_deletions=*/!missed);
  }

  // Destroys this object.
  void End(Error error, bool complete) {
    done_(std::move(error), complete);
    state_.deletions.remove_if([this](const auto& deletion) { return deletion.get() == this; });
  }

  State& state_;
  shards::SharedCatalog& shared_;
  const std::shared_ptr<LiveIndex> live_;
  const Done done_;
  std::unique_ptr<shards::Call> call_;
};

}  // namespace

ShardQuery ShardQueryFor(std::string_view task, Arguments arguments, const QueryRequest& request) {
  ShardQuery query = {.task = std::string(task),
                      .arguments = {arguments.begin(), arguments.end()},
                      .timeout_ms = request.timeout_ms,
                      .some_shards = request.some_shards,
                      .budget = request.query.options.budget,
                      .expansions_cut = request.query.options.expansions_cut};
  query.arguments.insert(query.arguments.end(), {"DIALECT", std::to_string(request.query.options.dialect), "TIMEOUT",
                                                 std::to_string(request.timeout_ms)});
  if (const auto& profile = request.query.options.profile)
    query.arguments.insert(query.arguments.end(), profile->limited ? 2 : 1, std::string(kProfileRequest));
  return query;
}

std::vector<aggregate::Value> TakeProfiles(std::vector<ShardResult>& results) {
  std::vector<aggregate::Value> profiles;
  for (ShardResult& result : results)
    std::ranges::move(std::exchange(result.profiles, {}), std::back_inserter(profiles));
  return profiles;
}

bool SpansShards(const Services& services) { return !services.shards.HasAllKeys(); }

void AskShards(CommandContext& ctx, const LiveIndex& index, ShardQuery query) {
  shards::ShardTask task = {
      .arguments = std::move(query.arguments),
      .timeout_ms = query.timeout_ms == 0 ? 0 : std::min<int64_t>(query.timeout_ms, INT32_MAX) + kShardSlackMs,
      .allow_partial = query.some_shards,
      .budget = query.budget,
      .isolated = true};
  const auto merge = std::make_shared<RowMerge>(ctx, index.schema().name, std::move(query));
  shards::AskShards(ctx, std::move(task), merge, [merge](protocol::ReplyWriter& reply, const shards::Outcome& outcome) {
    merge->Reply(reply, outcome);
  });
}

void DropWithDocumentsEverywhere(CommandContext& ctx, std::shared_ptr<LiveIndex> index) {
  if (StateOf(ctx.services).deletions.size() >= kDeletionsMax)
    return ctx.reply.Error("TRYAGAIN Too many indexes are being dropped with their documents");
  const auto done = [pending = Defer(ctx)](const Error& error, bool complete) {
    pending.Finish(
        [&](protocol::ReplyWriter& reply) { error ? reply.Error(error.text()) : ReplyToDeletion(reply, complete); });
  };
  StateOf(ctx.services).deletions.push_back(std::make_unique<ClusterDeletion>(ctx, std::move(index), done));
}

}  // namespace tessera::search
