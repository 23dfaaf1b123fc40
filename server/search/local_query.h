// Runs a query on this node's documents on behalf of a client. FT.SEARCH, FT.AGGREGATE and FT.HYBRID share this.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "protocol/args.h"
#include "server/execution/context.h"
#include "server/search/engine/hit.h"
#include "server/search/engine/query.h"
#include "server/search/live_index.h"

namespace tessera::search {

inline constexpr std::string_view kTimeoutError = "Timeout limit was reached";

// Finds an index by name or alias. Replies "NAME: no such index" and returns null if there is none.
std::shared_ptr<LiveIndex> IndexOrError(CommandContext& ctx, std::string_view name);

struct QueryRequest {
  Query query;
  int64_t timeout_ms = 0;    // 0: none
  bool partial = false;      // a timeout gives the results so far instead of an error
  bool some_shards = false;  // the same for a shard that does not answer
  bool scores = true;        // false saves the time to compute Hit::score
  // Optional: only keys for which this returns true can match. It applies before KNN selects.
  std::function<bool(std::string_view key)> key_filter;
};

// A request with the defaults from the search-* options.
QueryRequest DefaultQueryRequest(const config::Config& config);
// A count, and as many arguments.
std::vector<std::string> ReadNames(protocol::ArgReader& args, std::string_view option);
// Consumes the next argument and its values if it is PARAMS, DIALECT, TIMEOUT, VERBATIM, NOSTOPWORDS, SLOP, INORDER,
// LANGUAGE, SCORER, BM25STD_TANH_FACTOR, EXPANDER, PAYLOAD, INFIELDS or INKEYS. Errors go to `args`.
bool ReadQueryArgument(protocol::ArgReader& args, QueryRequest& request);

// Accepts the keys that the client's user may use with its current command. Empty if the user is unrestricted.
enum class KeyUse : uint8_t { kRead, kDelete };
std::function<bool(std::string_view key)> PermittedKeys(const CommandContext& ctx, KeyUse use = KeyUse::kRead);

// The user's key patterns for the running command, for nodes that may not know the user.
std::vector<std::string> PermittedPatterns(const CommandContext& ctx, KeyUse use);
// Whether one of them allows every key that the index can have.
bool PermitsWholeIndex(const CommandContext& ctx, const Schema& schema, KeyUse use);

// Receives the results of a query. The functions may be called in later loop iterations, after the handler has
// returned, so an implementation owns all that it needs.
class HitConsumer {
 public:
  virtual ~HitConsumer() = default;
  // Called for each match: nearest first for KNN, otherwise in no particular order. Must not change the keyspace.
  virtual void Add(const Hit& hit) = 0;
  // Called once, unless the query fails or the client leaves. The keys of the hits are still valid.
  virtual void Finish(protocol::ReplyWriter& reply, bool timed_out) = 0;
};

// Feeds the matches to `consumer`, without expired keys, keys of hidden slots and keys that the user may not read.
// A long query blocks its client and continues in slices, and it waits for a backfill in the same way. Inside MULTI or
// a script it runs to its end or its timeout at once. Replies with kTimeoutError itself.
void RunQuery(CommandContext& ctx, std::shared_ptr<LiveIndex> index, QueryRequest request,
              std::shared_ptr<HitConsumer> consumer);
// The same at once, without blocking the client, and without Finish. Returns false after a timeout.
bool RunQueryNow(CommandContext& ctx, const std::shared_ptr<LiveIndex>& index, const QueryRequest& request,
                 const std::function<void(const Hit&)>& add);

}  // namespace tessera::search
