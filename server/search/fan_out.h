// The places where a command reaches beyond this node.
#pragma once

#include <memory>
#include <string_view>

#include "server/search/search_request.h"

namespace tessera::search {

// Replies to a command that has changed the definition of this index, or has dropped it.
void FinishDefinitionChange(CommandContext& ctx, std::string_view index_name);
// Returns true if it has taken over the reply.
bool FanOutSearch(CommandContext& ctx, const std::shared_ptr<LiveIndex>& index, Arguments from_query_on,
                  const SearchRequest& request);

}  // namespace tessera::search
