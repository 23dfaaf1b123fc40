#include "server/cluster/shards/key_patterns.h"

#include "protocol/ascii.h"
#include "server/acl/request.h"
#include "server/acl/selector.h"
#include "server/acl/users.h"

namespace tessera::shards {

std::vector<std::string> PermittedPatterns(const CommandContext& ctx, KeyUse use, int db) {
  if (ctx.session.user->unlimited()) return {"*"};
  acl::Request request;
  request.Begin(ctx.services.users.command_numbers().Of(ctx.row), ctx.row, ctx.argv, db);
  std::vector<std::string> patterns;
  for (const acl::Selector& selector : ctx.session.user->selectors()) {
    if (!selector.Judge(request).allowed()) continue;
    const std::string rules = selector.KeysText();  // a pattern has no blanks
    for (const std::string_view rule : protocol::SplitWords(rules, " ")) {
      if (rule.starts_with('~') || rule.starts_with(use == KeyUse::kRead ? "%R~" : "%W~"))
        patterns.emplace_back(rule.substr(rule.find('~') + 1));
    }
  }
  return patterns;
}

}  // namespace tessera::shards
