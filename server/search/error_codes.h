// Since version 8.8, Redis puts a code such as SEARCH_SYNTAX before the errors of search. Libraries for older versions
// compare whole messages, so the codes depend on the option redis-version.
#pragma once

#include <string>
#include <string_view>

#include "server/execution/context.h"

namespace tessera::search {

// A message that has no code in Redis is returned as it is.
std::string WithErrorCode(const config::Config& config, std::string_view message);

inline void ReplyError(CommandContext& ctx, std::string_view message) {
  ctx.reply.Error(WithErrorCode(ctx.config, message));
}

}  // namespace tessera::search
