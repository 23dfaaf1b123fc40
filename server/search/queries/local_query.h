// Runs a query on this node's documents on behalf of a client. FT.SEARCH, FT.AGGREGATE and FT.HYBRID share this.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/args.h"
#include "server/cluster/shards/key_patterns.h"
#include "server/execution/context.h"
#include "server/search/engine/query_run.h"
#include "server/search/queries/index_task.h"

namespace tessera::search {

// Finds an index by name or alias. Replies with an error and returns null if there is none.
std::shared_ptr<LiveIndex> IndexOrError(CommandContext& ctx, std::string_view name);
// The text depends on redis-version. Before 8.8 it is `older`, or "NAME: no such index".
std::string MissingIndexError(const config::Config& config, std::string_view name, std::string_view older = {});

struct QueryRequest : TimeLimit {
  Query query;
  bool some_shards = false;  // a shard that does not answer gives a warning instead of an error
  bool scores = true;        // false saves the time to compute Hit::score
  bool dialect_given = false;
  bool expands = false;   // FORMAT EXPAND
  size_t sort_field = 0;  // its position in the schema
  // Optional: only keys for which this returns true can match. It applies before KNN selects, on any thread.
  std::function<bool(std::string_view key)> key_filter;
};

// A request with the defaults from the search-* options, and with a budget that holds the command's arguments.
QueryRequest DefaultQueryRequest(const CommandContext& ctx);
// A count, and as many names of fields. They are searched linearly, so their number is limited.
inline constexpr size_t kFieldNamesMax = 4096;
std::vector<std::string> ReadFieldNames(protocol::ArgReader& args, std::string_view option);
// Consumes the next argument and its values if it is PARAMS, DIALECT, TIMEOUT, VERBATIM, NOSTOPWORDS, SLOP, INORDER,
// LANGUAGE, SCORER, BM25STD_TANH_FACTOR, EXPANDER, FORMAT, PAYLOAD, INFIELDS or INKEYS. Errors go to `args`.
bool ReadQueryArgument(protocol::ArgReader& args, QueryRequest& request);

using shards::KeyUse;
// Accepts the keys that the client's user may use with its current command. Empty if the user is unrestricted.
// Any thread may call it.
std::function<bool(std::string_view key)> PermittedKeys(const CommandContext& ctx, KeyUse use = KeyUse::kRead);

// Replies with an error and returns false unless the user's key patterns allow every key that the index can have.
bool CheckWholeIndex(CommandContext& ctx, const Schema& schema, KeyUse use);

// A query without expired keys, keys of hidden slots and keys that the user may not read. It sees the index as it is at
// the first step.
class LocalQuery {
 public:
  // `live` must outlive the query.
  LocalQuery(const CommandContext& ctx, LiveIndex& live, QueryRequest request);

  // As in QueryRun. The hits come nearest first for KNN, and otherwise in no particular order.
  // `add` will open the documents of so many next hits. Those on disk are read ahead.
  bool Step(const QueryRun::Add& add, const Pause& pause, uint64_t documents = 0);
  void Stop();
  bool ended() const { return ended_; }
  // As in SlicedTask. A worker collects hits, and the next Step passes them on. It does nothing unless it was prepared.
  bool PrepareWorkerStep();
  void StepOnWorker(const Pause& pause);
  // For RunOnIndex.
  size_t FieldsNeeded() const;

 private:
  enum class Place : uint8_t { kLoopAtFirst, kWorker, kLoop };

  void Begin();
  void Collect(size_t hits_max, const Pause& pause);
  bool PassOn(const QueryRun::Add& add, const Pause& pause, uint64_t documents);

  const store::Keyspace& keyspace_;
  LiveIndex& live_;
  QueryRequest request_;
  const std::function<bool(std::string_view)> readable_;
  std::optional<QueryRun> run_;
  Place place_ = Place::kLoopAtFirst;
  bool prepared_ = false, run_ended_ = false, ended_ = false;
  std::vector<Hit> collected_;
  size_t passed_on_ = 0;  // of those
};

// Receives the results of a query, under the rules of a SlicedTask.
class HitConsumer {
 public:
  virtual ~HitConsumer() = default;
  virtual void Add(const Hit& hit) = 0;
  // For how many of the next hits Add will open the document, at most.
  virtual uint64_t DocumentsNeeded() const = 0;
  // Does one row's worth of the work that follows the last hit. Returns false when there is no more.
  virtual bool FinishSome() { return false; }
  virtual Resumable Finish(protocol::ReplyWriter& reply, bool timed_out) = 0;
};

// Runs a LocalQuery in slices, and feeds its hits to `consumer`.
void RunQuery(CommandContext& ctx, const std::shared_ptr<LiveIndex>& index, QueryRequest request,
              std::shared_ptr<HitConsumer> consumer);

}  // namespace tessera::search
