// FT.SEARCH in four steps: parse, run on this node, merge the results of several nodes, reply.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/search/engine/document.h"
#include "server/search/engine/highlight.h"
#include "server/search/queries/local_query.h"

namespace tessera::search {

struct SearchRequest : QueryRequest {
  uint64_t offset = 0, limit = 10;
  bool no_content = false, with_scores = false, with_payloads = false, with_sort_keys = false, with_ids = false;
  std::optional<std::string> sort_by;
  bool descending = false;
  std::optional<NamedValues> returned;  // RETURN: the field or path, and the name in the reply
  std::optional<HighlightOptions> highlight;
  std::optional<SummaryOptions> summary;
};

struct SortKey {
  enum class Kind : uint8_t { kMissing, kNumber, kString } kind = Kind::kMissing;
  double number = 0;
  std::string text;
};

struct SearchRow {
  std::string key;
  double score = 0;
  double knn_distance = 0;
  uint64_t sequence = 0;
  SortKey sort_key;
  std::optional<std::string> payload;
  NamedValues fields;  // with FORMAT EXPAND, the values are JSON
  std::shared_ptr<const HitDetails> details;
};

struct SearchResult {
  uint64_t total = 0;
  bool timed_out = false;
  std::string warning;         // about other shards
  std::deque<SearchRow> rows;  // in the order of the reply
  // For FT.PROFILE: of each shard, and of the merge in a cluster.
  std::vector<aggregate::Value> profiles;
  aggregate::Value merge_profile;
};

// `arguments` start with the query string.
std::string ParseSearch(Arguments arguments, const Schema& schema, const CommandContext& ctx, SearchRequest& request);

// kWhole gives the rows that LIMIT selects. kPart gives what a merge needs: the first offset + limit rows, or all
// neighbours of a KNN query.
enum class SearchScope : uint8_t { kWhole, kPart };
using SearchDone =
    std::function<Resumable(protocol::ReplyWriter& reply, const SearchRequest& request, SearchResult& result)>;
// Calls `done` now or later, as RunQuery calls Finish.
void RunSearch(CommandContext& ctx, const std::shared_ptr<LiveIndex>& index, SearchRequest request, SearchScope scope,
               SearchDone done);

// Turns the joined results of kPart into one of kWhole. A key that occurs in several parts is kept once.
Resumable MergeSearchRows(const SearchRequest& request, SearchResult& whole);

// The reply of FT.SEARCH, or of FT.PROFILE if the request has a profile. It frees the rows as it goes.
Resumable ReplySearch(protocol::ReplyWriter& reply, const SearchRequest& request, SearchResult& result);

}  // namespace tessera::search
