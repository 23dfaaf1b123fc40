// The places where a command reaches beyond this node. cluster/shards.h and cluster/definition_sync.h have the
// protocols.
#pragma once

#include "server/search/cluster/definition_sync.h"
#include "server/search/queries/search_request.h"

namespace tessera::search {

// Replies to a command that has changed the definition of this index, or has dropped it.
void FinishDefinitionChange(CommandContext& ctx, std::string_view index_name,
                            DropDocuments documents = DropDocuments::kNo);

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
