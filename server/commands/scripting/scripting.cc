// EVAL, EVALSHA and their read-only forms; SCRIPT. What runs them is in scripting/.
#include <vector>

#include "server/commands/help.h"
#include "server/commands/scripting/script_specs.h"
#include "server/commands/specs.h"
#include "server/execution/context.h"
#include "server/scripting/debug_session.h"
#include "server/scripting/scripts.h"

namespace tessera {
namespace {

using Access = Scripts::Access;

void Eval(CommandContext& ctx) { ctx.services.scripts.Eval(ctx, Access::kAny); }
void EvalReadOnly(CommandContext& ctx) { ctx.services.scripts.Eval(ctx, Access::kReadOnly); }
void EvalSha(CommandContext& ctx) { ctx.services.scripts.EvalSha(ctx, Access::kAny); }
void EvalShaReadOnly(CommandContext& ctx) { ctx.services.scripts.EvalSha(ctx, Access::kReadOnly); }

uint64_t FlagsOfCode(const Services& services, Argv argv) { return services.scripts.FlagsOfCode(argv[1]); }
uint64_t FlagsOfDigest(const Services& services, Argv argv) { return services.scripts.FlagsOfDigest(argv[1]); }

void LoadScript(CommandContext& ctx) {
  std::string error;
  const std::string digest = ctx.services.scripts.Load(ctx.argv[2], &error);
  if (digest.empty()) return ctx.reply.Error(error);
  ctx.reply.Bulk(digest);
}

void Exists(CommandContext& ctx) {
  const Argv digests = ctx.argv.subspan(2);
  ctx.reply.Array(static_cast<int64_t>(digests.size()));
  for (std::string_view digest : digests) ctx.reply.Integer(ctx.services.scripts.Has(digest) ? 1 : 0);
}

void Show(CommandContext& ctx) {
  const std::string* code = ctx.services.scripts.CodeOf(ctx.argv[2]);
  if (code == nullptr) return ctx.reply.Error("NOSCRIPT No matching script.");
  ctx.reply.Bulk(*code);
}

void FlushScripts(CommandContext& ctx) {
  if (ctx.argv.size() > 3 || (ctx.argv.size() == 3 && !protocol::EqualsIgnoreCase(ctx.argv[2], "SYNC") &&
                              !protocol::EqualsIgnoreCase(ctx.argv[2], "ASYNC")))
    return ctx.reply.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  ctx.services.scripts.Flush();
  ctx.reply.Ok();
}

void Debug(CommandContext& ctx) {
  if (IsInPipeline(ctx)) return ctx.reply.Error("ERR SCRIPT DEBUG must be called outside a pipeline");
  if (protocol::EqualsIgnoreCase(ctx.argv[2], "no")) {
    ctx.session.script_debugging = ScriptDebugging::kOff;
  } else if (protocol::EqualsIgnoreCase(ctx.argv[2], "yes")) {
    // A forked process could inherit one of OpenSSL's locks from the thread that does handshakes.
    if (ctx.session.tls)
      return ctx.reply.Error("ERR SCRIPT DEBUG YES is not available over TLS. Use SCRIPT DEBUG SYNC");
    ctx.session.script_debugging = ScriptDebugging::kForked;
  } else if (protocol::EqualsIgnoreCase(ctx.argv[2], "sync")) {
    ctx.session.script_debugging = ScriptDebugging::kSync;
  } else {
    return ctx.reply.Error("ERR Use SCRIPT DEBUG YES/SYNC/NO");
  }
  ctx.reply.Ok();
}

constexpr ArgSpec kEvalArgs[] = {{.name = "script"}, kScriptArgs[0], kScriptArgs[1], kScriptArgs[2]};
constexpr ArgSpec kEvalShaArgs[] = {{.name = "sha1"}, kScriptArgs[0], kScriptArgs[1], kScriptArgs[2]};
constexpr ArgSpec kScriptLoadArgs[] = {{.name = "script"}};
constexpr ArgSpec kShownDigest[] = {{.name = "sha1"}};
constexpr ArgSpec kDigests[] = {{.name = "sha1", .flags = kMultiple}};
constexpr ArgSpec kScriptFlushModes[] = {{.name = "async", .type = ArgType::kPureToken, .token = "ASYNC"},
                                         {.name = "sync", .type = ArgType::kPureToken, .token = "SYNC"}};
constexpr ArgSpec kScriptFlushArgs[] = {{.name = "flush-type",
                                         .type = ArgType::kOneOf,
                                         .flags = kOptional,
                                         .since = "6.2.0",
                                         .children = kScriptFlushModes}};
constexpr ArgSpec kDebugModes[] = {{.name = "yes", .type = ArgType::kPureToken, .token = "YES"},
                                   {.name = "sync", .type = ArgType::kPureToken, .token = "SYNC"},
                                   {.name = "no", .type = ArgType::kPureToken, .token = "NO"}};
constexpr ArgSpec kDebugArgs[] = {{.name = "mode", .type = ArgType::kOneOf, .children = kDebugModes}};
constexpr HistoryEntry kFlushHistory[] = {{"6.2.0", "Added the `ASYNC` and `SYNC` flushing mode modifiers."}};
constexpr std::string_view kOnAllNodes[] = {"request_policy:all_nodes", "response_policy:all_succeeded"};
constexpr std::string_view kExistsTips[] = {"request_policy:all_shards", "response_policy:agg_logical_and"};

constexpr CommandRow kScriptSubcommands[] = {
    {.name = "debug",
     .arity = 3,
     .flags = kNoScript,
     .acl = kAclScripting,
     .handler = Debug,
     .group = Group::kScripting,
     .since = "3.2.0",
     .complexity = "O(1)",
     .summary = "Sets the debugging mode for this connection's next scripts.",
     .args = kDebugArgs,
     .across = {.forwarding = Forwarding::kRefused}},
    {.name = "exists",
     .arity = -3,
     .flags = kNoScript,
     .acl = kAclScripting,
     .handler = Exists,
     .group = Group::kScripting,
     .since = "2.6.0",
     .complexity = "O(N) in the number of digests.",
     .summary = "Checks which scripts are in the cache.",
     .args = kDigests,
     .tips = kExistsTips,
     .across = {.forwarding = Forwarding::kReadsScripts}},
    {.name = "flush",
     .arity = -2,
     .flags = kNoScript,
     .acl = kAclScripting,
     .handler = FlushScripts,
     .group = Group::kScripting,
     .since = "2.6.0",
     .complexity = "O(N) in the number of scripts.",
     .summary = "Empties the cache of scripts.",
     .args = kScriptFlushArgs,
     .tips = kOnAllNodes,
     .history = kFlushHistory,
     .across = {.forwarding = Forwarding::kFlushesScripts}},
    HelpSubcommand(Group::kScripting, "5.0.0", kAclScripting),
    ScriptKillCommand<RunningScript::Purpose::kScripts>("2.6.0", "Stops the running script, unless it has written."),
    {.name = "load",
     .arity = 3,
     .flags = kNoScript | kStale,
     .acl = kAclScripting,
     .handler = LoadScript,
     .group = Group::kScripting,
     .since = "2.6.0",
     .complexity = "O(N) in the length of the script.",
     .summary = "Compiles a script and keeps it in the cache.",
     .args = kScriptLoadArgs,
     .tips = kOnAllNodes,
     .across = {.forwarding = Forwarding::kSharedScript}},
    {.name = "show",
     .arity = 3,
     .flags = kNoScript | kStale,
     .acl = kAclScripting,
     .handler = Show,
     .group = Group::kScripting,
     .since = "8.0.0",
     .complexity = "O(1).",
     .summary = "Shows the source of a cached script.",
     .args = kShownDigest,
     .across = {.forwarding = Forwarding::kReadsScripts}},
};

constexpr CommandRow kScriptingTable[] = {
    With({.forwarding = Forwarding::kScriptCode},
         ScriptCommand("eval", "2.6.0", Eval, FlagsOfCode, ScriptAccess::kAny, kEvalArgs, "Runs a Lua script.")),
    With({.forwarding = Forwarding::kScriptCode},
         ScriptCommand("eval_ro", "7.0.0", EvalReadOnly, FlagsOfCode, ScriptAccess::kReadOnly, kEvalArgs,
                       "Runs a read-only Lua script.")),
    With({.forwarding = Forwarding::kScriptDigest},
         ScriptCommand("evalsha", "2.6.0", EvalSha, FlagsOfDigest, ScriptAccess::kAny, kEvalShaArgs,
                       "Runs a cached Lua script by its digest.")),
    With({.forwarding = Forwarding::kScriptDigest},
         ScriptCommand("evalsha_ro", "7.0.0", EvalShaReadOnly, FlagsOfDigest, ScriptAccess::kReadOnly, kEvalShaArgs,
                       "Runs a cached read-only Lua script by its digest.")),
    ContainerCommand("script", Group::kScripting, "2.6.0", "Commands for the cache of Lua scripts.",
                     kScriptSubcommands),
};

}  // namespace

std::span<const CommandRow> ScriptingCommands() { return kScriptingTable; }

}  // namespace tessera
