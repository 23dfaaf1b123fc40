#include "server/search/fan_out.h"

namespace tessera::search {

void FinishDefinitionChange(CommandContext& ctx, std::string_view /*index_name*/) { ctx.reply.Ok(); }

bool FanOutSearch(CommandContext& ctx, const std::shared_ptr<LiveIndex>& /*index*/, Arguments /*from_query_on*/,
                  const SearchRequest& /*request*/) {
  if (!ctx.keyspace.cluster()) return false;
  ctx.reply.Error("FT.SEARCH is not supported in a cluster");
  return true;
}

}  // namespace tessera::search
