#include "server/commands/admin/config_info.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "protocol/glob.h"
#include "server/commands/data.h"
#include "server/config/option.h"
#include "server/config/options.h"
#include "server/execution/context.h"

namespace tessera {
namespace {

using config::Option;

constexpr std::pair<config::OptionFlag, std::string_view> kFlagNames[] = {
    {config::kImmutable, "immutable"}, {config::kSensitive, "sensitive"}, {config::kMultiWord, "multi-arg"},
    {config::kHidden, "hidden"},       {config::kProtected, "protected"}, {config::kDenyLoading, "deny-loading"}};

std::string_view TypeOf(const Option& option) {
  switch (option.kind) {
    case config::Kind::kBool:
      return "bool";
    case config::Kind::kInteger:
    case config::Kind::kOctal:
    case config::Kind::kMemory:
    case config::Kind::kMemoryOrPercent:
      return "numeric";
    case config::Kind::kEnum:
    case config::Kind::kFlagSet:
      return "enum";
    case config::Kind::kString:
      return "string";
    case config::Kind::kSpecial:
      break;
  }
  return "special";
}

bool Matches(const Option& option, std::string_view name, std::string_view pattern) {
  if (protocol::IsLiteralGlob(pattern)) return protocol::EqualsIgnoreCase(name, pattern);
  return (option.flags & config::kHidden) == 0 && protocol::GlobMatch(pattern, name, protocol::GlobCase::kInsensitive);
}

void ReplyFlags(protocol::ReplyWriter& reply, const Option& option, bool is_alias) {
  std::vector<std::string_view> flags;
  for (const auto& [flag, name] : kFlagNames)
    if ((option.flags & flag) != 0) flags.push_back(name);
  if (is_alias) flags.emplace_back("alias");
  ReplyStrings(reply, flags);
}

// `name` is the option's name or its alias.
void ReplyOption(protocol::ReplyWriter& reply, const Option& option, std::string_view name) {
  const std::string_view type = TypeOf(option);
  const bool is_alias = name != option.name;
  reply.Map(3 + (option.alias.empty() ? 0 : 1) + (type == "enum" || type == "numeric" ? 1 : 0));
  reply.Bulk("name");
  reply.Bulk(name);
  reply.Bulk("type");
  reply.Bulk(type);
  reply.Bulk("flags");
  ReplyFlags(reply, option, is_alias);
  if (!option.alias.empty()) {
    reply.Bulk("alias");
    reply.Bulk(is_alias ? option.name : option.alias);
  }
  if (type == "enum") {
    reply.Bulk("values");
    reply.Array(static_cast<int64_t>(option.choices.size()));
    for (const config::Choice& choice : option.choices) reply.Bulk(choice.name);
  } else if (type == "numeric") {
    reply.Bulk("range");
    reply.Array(2);
    reply.BulkInteger(option.min);
    reply.Bulk(fmt::to_string(option.max));
  }
}

}  // namespace

void ConfigInfo(CommandContext& ctx) {
  std::map<std::string_view, const Option*> found;
  for (const Option& option : ctx.services.options.definitions()) {
    for (const std::string_view name : {option.name, option.alias}) {
      const auto matches = [&](std::string_view pattern) { return Matches(option, name, pattern); };
      if (!name.empty() && std::ranges::any_of(ctx.argv.subspan(2), matches)) found.emplace(name, &option);
    }
  }
  ctx.reply.Array(static_cast<int64_t>(found.size()));
  for (const auto& [name, option] : found) ReplyOption(ctx.reply, *option, name);
}

}  // namespace tessera
