// The shared parts of the definitions of EVAL, EVALSHA, FCALL and their read-only forms, and of SCRIPT and FUNCTION.
#pragma once

#include <span>
#include <string_view>

#include "server/execution/context.h"
#include "server/rows/command.h"
#include "server/scripting/scripts.h"

namespace tessera {

inline constexpr ArgSpec kScriptArgs[] = {
    {.name = "numkeys", .type = ArgType::kInteger},
    {.name = "key", .type = ArgType::kKey, .flags = kOptional | kMultiple, .key_spec = 0},
    {.name = "arg", .flags = kOptional | kMultiple}};

// How it will use its keys only the script knows: the worst is assumed.
inline constexpr KeySpec kKeysOfScript[] = {
    {.flags = kKeyRW | kKeyAccess | kKeyUpdate, .index = 2, .find = KeySpec::Find::kKeyNum, .first_key = 1}};
inline constexpr KeySpec kKeysOfReader[] = {
    {.flags = kKeyRO | kKeyAccess, .index = 2, .find = KeySpec::Find::kKeyNum, .first_key = 1}};

enum class ScriptAccess : uint8_t { kAny, kReadOnly };

constexpr CommandRow ScriptCommand(std::string_view name, std::string_view since, CommandHandler handler,
                                   FlagsFinder find_flags, ScriptAccess access, std::span<const ArgSpec> args,
                                   std::string_view summary) {
  const bool reads = access == ScriptAccess::kReadOnly;
  return {.name = name,
          .arity = -3,
          .flags =
              kNoScript | kStale | kSkipMonitor | kNoMandatoryKeys | kMovableKeys | (reads ? kReadOnly : kMayReplicate),
          .acl = kAclScripting,
          .handler = handler,
          .keys = reads ? std::span<const KeySpec>(kKeysOfReader) : std::span<const KeySpec>(kKeysOfScript),
          .find_flags = find_flags,
          .group = Group::kScripting,
          .since = since,
          .complexity = "Depends on the script.",
          .summary = summary,
          .args = args};
}

template <RunningScript::Purpose purpose>
void Kill(CommandContext& ctx) {
  const std::string_view refusal = ctx.services.scripts.running().Kill(purpose);
  refusal.empty() ? ctx.reply.Ok() : ctx.reply.Error(refusal);
}

inline constexpr std::string_view kKillTips[] = {"request_policy:all_shards", "response_policy:one_succeeded"};

template <RunningScript::Purpose purpose>
constexpr CommandRow ScriptKillCommand(std::string_view since, std::string_view summary) {
  return {.name = "kill",
          .arity = 2,
          .flags = kNoScript | kAllowBusy,
          .acl = kAclScripting,
          .handler = Kill<purpose>,
          .group = Group::kScripting,
          .since = since,
          .complexity = "O(1)",
          .summary = summary,
          .tips = kKillTips,
          .across = {.forwarding = Forwarding::kAllNodes, .merging = Merging::kSumOrAnySuccess}};
}

}  // namespace tessera
