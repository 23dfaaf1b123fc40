// FT.SEARCH and FT.INFO as tasks for all shards (shards.h).
#pragma once

#include "server/search/queries/search_request.h"

namespace tessera::search {

// This and FanOutInfo return true if the cluster has other shards, and they have taken over the reply.
bool FanOutSearch(CommandContext& ctx, const std::shared_ptr<LiveIndex>& index, Arguments from_query_on,
                  const SearchRequest& request);

// What FT.INFO adds up over the shards that answer.
struct IndexCounts {
  uint64_t documents = 0, failures = 0;
  bool backfilling = false, scan_paused = false;
};
IndexCounts CountsOf(const LiveIndex& live);
bool FanOutInfo(CommandContext& ctx, const LiveIndex& index,
                std::function<void(protocol::ReplyWriter&, const IndexCounts&)> reply);

}  // namespace tessera::search
