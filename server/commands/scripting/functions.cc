// FUNCTION, FCALL. Libraries are part of the dataset; scripting/function_libraries.h compiles them.
#include <fmt/format.h>

#include <bit>
#include <optional>
#include <string>
#include <vector>

#include "persistence/rdb/dump.h"
#include "protocol/glob.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/commands/data.h"
#include "server/commands/help.h"
#include "server/commands/scripting/script_specs.h"
#include "server/commands/specs.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/execution/context.h"
#include "server/scripting/scripts.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

// The dataset has a shared library with a plain first line, which every replica can read.
std::string_view CodeAsLoaded(const CommandContext& ctx, std::string_view name, std::string_view stored) {
  if (!ctx.session.sees_one_server()) return stored;
  const std::string* body = shared::BodyOf(ctx.services.cluster->settings().state().entries, shared::kFunction, name);
  const bool is_same = body != nullptr && !body->empty() && FunctionLibraries::WithPlainName(*body) == stored;
  return is_same ? *body : stored;
}

using Libraries = std::vector<std::string>;

// By our primary or a file, whose libraries replace ours.
bool IsTold(const CommandContext& ctx) {
  return ctx.session.kind == SessionKind::kPrimary || ctx.session.kind == SessionKind::kLoader;
}

// The source of a slot migration adds its libraries to ours. Their names are checked as a client's are.
FunctionLibraries::Unusable UnusableOf(const CommandContext& ctx) {
  using Unusable = FunctionLibraries::Unusable;
  return ctx.session.kind == SessionKind::kSlotSource ? Unusable::kKeep : Unusable::kRefuse;
}

template <typename Codes>
std::string Payload(const CommandContext& ctx, const Codes& libraries) {
  std::string payload;
  persistence::DumpWriter dump(&payload, ctx.config.rdbcompression);
  for (const std::string& code : libraries) dump.FunctionLibrary(code);
  dump.Finish();
  return payload;
}

void Dump(CommandContext& ctx) { ctx.reply.Bulk(Payload(ctx, ctx.keyspace.functions().items())); }

void ReplyWithFunctions(CommandContext& ctx, const FunctionLibrary& library) {
  ctx.reply.Array(static_cast<int64_t>(library.functions.size()));
  for (const scripting::RegisteredFunction& function : library.functions) {
    ctx.reply.Map(3);
    ctx.reply.Bulk("name");
    ctx.reply.Bulk(function.name);
    ctx.reply.Bulk("description");
    if (function.has_description) {
      ctx.reply.Bulk(function.description);
    } else {
      ctx.reply.Null();
    }
    ctx.reply.Bulk("flags");
    ctx.reply.Set(std::popcount(function.flags));
    for (const scripting::FlagName& flag : scripting::kFlagNames)
      if ((function.flags & flag.flag) != 0) ctx.reply.SimpleString(flag.name);
  }
}

void List(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv, 2);
  bool with_code = false;
  std::optional<std::string_view> pattern;
  while (args.HasNext()) {
    if (!with_code && args.Check("WITHCODE")) {
      with_code = true;
    } else if (!pattern && args.Check("LIBRARYNAME", 1)) {
      pattern = args.Next();
    } else if (!pattern && args.Check("LIBRARYNAME")) {
      return ctx.reply.Error("ERR library name argument was not given");
    } else {
      return ctx.reply.Error("ERR Unknown argument " + std::string(args.Next()));
    }
  }
  const auto at = ctx.reply.Defer();
  int64_t count = 0;
  for (const auto& [name, library] : ctx.services.scripts.functions().all()) {
    if (pattern && !protocol::GlobMatch(*pattern, name, protocol::GlobCase::kInsensitive)) continue;
    ++count;
    ctx.reply.Map(with_code ? 4 : 3);
    ctx.reply.Bulk("library_name");
    ctx.reply.Bulk(name);
    ctx.reply.Bulk("engine");
    ctx.reply.Bulk("LUA");
    ctx.reply.Bulk("functions");
    ReplyWithFunctions(ctx, library);
    if (!with_code) continue;
    ctx.reply.Bulk("library_code");
    ctx.reply.Bulk(CodeAsLoaded(ctx, name, *library.code));
  }
  ctx.reply.EndArray(at, count);
}

// For the save points. Libraries are not keys, so the keyspace does not count their changes.
void CountChange(CommandContext& ctx) { ++ctx.services.stats.dirty; }

void Restore(CommandContext& ctx) {
  enum class Policy { kAppend, kFlush, kReplace } policy = Policy::kAppend;
  if (ctx.argv.size() > 4) return RefuseSubcommandSyntax(ctx);
  if (ctx.argv.size() == 4) {
    if (protocol::EqualsIgnoreCase(ctx.argv[3], "FLUSH")) {
      policy = Policy::kFlush;
    } else if (protocol::EqualsIgnoreCase(ctx.argv[3], "REPLACE")) {
      policy = Policy::kReplace;
    } else if (!protocol::EqualsIgnoreCase(ctx.argv[3], "APPEND")) {
      return ctx.reply.Error("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
    }
  }
  Libraries restored;
  const persistence::DumpRead read =
      persistence::ReadFunctionsDump(ctx.argv[2], &restored, !ctx.services.options.debug.skip_checksums);
  if (read == persistence::DumpRead::kBadFooter)
    return ctx.reply.Error("ERR DUMP payload version or checksum are wrong");
  if (read != persistence::DumpRead::kOk) return ctx.reply.Error("ERR failed loading functions from the payload");
  FunctionLibraries& functions = ctx.services.scripts.functions();
  if (IsTold(ctx)) {
    functions.Take(restored, policy == Policy::kFlush);
    CountChange(ctx);
    return ctx.reply.Ok();
  }
  const std::string error = functions.Add(
      restored, {.flush = policy == Policy::kFlush, .replace = policy == Policy::kReplace}, UnusableOf(ctx));
  if (!error.empty()) return ctx.reply.Error(error);
  for (std::string& code : restored) code = FunctionLibraries::WithPlainName(code);
  const std::string payload = Payload(ctx, restored);
  std::vector<std::string_view> command(ctx.argv.begin(), ctx.argv.end());
  command[2] = payload;
  ctx.PropagateIn(ctx.session.db, command);
  CountChange(ctx);
  ctx.reply.Ok();
}

void Flush(CommandContext& ctx) {
  if (ctx.argv.size() > 3) return RefuseSubcommandSyntax(ctx);
  if (ctx.argv.size() == 3 && !protocol::EqualsIgnoreCase(ctx.argv[2], "SYNC") &&
      !protocol::EqualsIgnoreCase(ctx.argv[2], "ASYNC")) {
    return ctx.reply.Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
  }
  ctx.keyspace.functions().Clear();
  ctx.PropagateAlways();
  CountChange(ctx);
  ctx.reply.Ok();
}

void Delete(CommandContext& ctx) {
  // A replica applies CLUSTER APPLY by itself, so it may have deleted the library already.
  if (!ctx.services.scripts.functions().Delete(ctx.argv[2]) && !IsTold(ctx))
    return ctx.reply.Error("ERR Library not found");
  ctx.PropagateAlways();
  CountChange(ctx);
  ctx.reply.Ok();
}

void Load(CommandContext& ctx) {
  const Argv options = ctx.argv.subspan(2, ctx.argv.size() - 3);
  for (std::string_view option : options)
    if (!protocol::EqualsIgnoreCase(option, "REPLACE"))
      return ctx.reply.Error(fmt::format("ERR Unknown option given: {}", option));
  const bool replace = !options.empty();
  if (ctx.session.kind != SessionKind::kNormal) {
    ctx.services.scripts.functions().Take({std::string(ctx.argv.back())}, false);
    ctx.PropagateAlways();
    CountChange(ctx);
    return ctx.reply.Ok();
  }
  std::string error;
  const std::string name = ctx.services.scripts.functions().Load(ctx.argv.back(), replace, &error);
  if (name.empty()) return ctx.reply.Error(error);
  const std::string code = FunctionLibraries::WithPlainName(ctx.argv.back());
  if (replace) {
    ctx.Propagate({"FUNCTION", "LOAD", "REPLACE", code});
  } else {
    ctx.Propagate({"FUNCTION", "LOAD", code});
  }
  CountChange(ctx);
  ctx.reply.Bulk(name);
}

void ReplyWithRunning(CommandContext& ctx, const RunningScript::Figures& running) {
  ctx.reply.Map(3);
  ctx.reply.Bulk("name");
  ctx.reply.Bulk(running.name);
  ctx.reply.Bulk("command");
  ReplyStrings(ctx.reply, running.command);
  ctx.reply.Bulk("duration_ms");
  ctx.reply.Integer(running.duration_ms);
}

void Stats(CommandContext& ctx) {
  const RunningScript& running = ctx.services.scripts.running();
  if (running.active() && running.figures().purpose != RunningScript::Purpose::kFunctions)
    return ctx.reply.Error(running.BusyText());
  FunctionLibraries& functions = ctx.services.scripts.functions();
  ctx.reply.Map(2);
  ctx.reply.Bulk("running_script");
  running.active() ? ReplyWithRunning(ctx, running.figures()) : ctx.reply.Null();
  ctx.reply.Bulk("engines");
  ctx.reply.Map(1);
  ctx.reply.Bulk("LUA");
  ctx.reply.Map(2);
  ctx.reply.Bulk("libraries_count");
  ctx.reply.Integer(static_cast<int64_t>(functions.all().size()));
  ctx.reply.Bulk("functions_count");
  ctx.reply.Integer(static_cast<int64_t>(functions.function_count()));
}

void Call(CommandContext& ctx) { ctx.services.scripts.functions().Call(ctx, false); }
void CallReadOnly(CommandContext& ctx) { ctx.services.scripts.functions().Call(ctx, true); }

uint64_t FlagsOfCall(const Services& services, Argv argv) { return services.scripts.functions().FlagsOf(argv[1]); }

constexpr ArgSpec kListArgs[] = {
    {.name = "library-name-pattern", .flags = kOptional, .token = "LIBRARYNAME"},
    {.name = "withcode", .type = ArgType::kPureToken, .flags = kOptional, .token = "WITHCODE"}};
constexpr ArgSpec kPolicies[] = {{.name = "flush", .type = ArgType::kPureToken, .token = "FLUSH"},
                                 {.name = "append", .type = ArgType::kPureToken, .token = "APPEND"},
                                 {.name = "replace", .type = ArgType::kPureToken, .token = "REPLACE"}};
constexpr ArgSpec kRestoreArgs[] = {
    {.name = "serialized-value"},
    {.name = "policy", .type = ArgType::kOneOf, .flags = kOptional, .children = kPolicies}};
constexpr ArgSpec kModes[] = {{.name = "async", .type = ArgType::kPureToken, .token = "ASYNC"},
                              {.name = "sync", .type = ArgType::kPureToken, .token = "SYNC"}};
constexpr ArgSpec kFlushArgs[] = {
    {.name = "flush-type", .type = ArgType::kOneOf, .flags = kOptional, .children = kModes}};
constexpr ArgSpec kDeleteArgs[] = {{.name = "library-name"}};
constexpr ArgSpec kLoadArgs[] = {
    {.name = "replace", .type = ArgType::kPureToken, .flags = kOptional, .token = "REPLACE"},
    {.name = "function-code"}};
constexpr std::string_view kStatsTips[] = {"nondeterministic_output", "request_policy:all_shards",
                                           "response_policy:special"};
constexpr std::string_view kWriteTips[] = {"request_policy:all_shards", "response_policy:all_succeeded"};

constexpr CommandRow Writer(std::string_view name, int arity, uint64_t flags, CommandHandler handler,
                            std::span<const ArgSpec> args, std::string_view summary) {
  return {.name = name,
          .arity = arity,
          .flags = kWrite | kNoScript | flags,
          .acl = kAclScripting,
          .handler = handler,
          .group = Group::kScripting,
          .since = "7.0.0",
          .complexity = "O(1)",
          .summary = summary,
          .args = args,
          .tips = kWriteTips};
}

constexpr CommandRow kSubcommands[] = {
    With({.forwarding = Forwarding::kSharedSetting}, Writer("delete", 3, 0, Delete, kDeleteArgs, "Deletes a library.")),
    {.name = "dump",
     .arity = 2,
     .flags = kNoScript,
     .acl = kAclScripting,
     .handler = Dump,
     .group = Group::kScripting,
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Serialises all libraries for FUNCTION RESTORE.",
     .across = {.forwarding = Forwarding::kReadsSettings}},
    With({.forwarding = Forwarding::kSharedSetting},
         Writer("flush", -2, 0, Flush, kFlushArgs, "Deletes all libraries.")),
    HelpSubcommand(Group::kScripting, "7.0.0", kAclScripting),
    ScriptKillCommand<RunningScript::Purpose::kFunctions>("7.0.0",
                                                          "Stops the running function, unless it has written."),
    {.name = "list",
     .arity = -2,
     .flags = kNoScript,
     .acl = kAclScripting,
     .handler = List,
     .group = Group::kScripting,
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Lists the libraries.",
     .args = kListArgs,
     .tips = kUnordered,
     .across = {.forwarding = Forwarding::kReadsSettings}},
    With({.forwarding = Forwarding::kSharedLibrary},
         Writer("load", -3, kDenyOom, Load, kLoadArgs, "Compiles and stores a library.")),
    With({.forwarding = Forwarding::kSharedSetting},
         Writer("restore", -3, kDenyOom, Restore, kRestoreArgs, "Loads libraries from the output of FUNCTION DUMP.")),
    {.name = "stats",
     .arity = 2,
     .flags = kNoScript | kAllowBusy,
     .acl = kAclScripting,
     .handler = Stats,
     .group = Group::kScripting,
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Reports the running function and the number of functions.",
     .tips = kStatsTips,
     .across = {.forwarding = Forwarding::kAllShards, .merging = Merging::kLongest}},
};

constexpr ArgSpec kFunctionArgs[] = {{.name = "function"}, kScriptArgs[0], kScriptArgs[1], kScriptArgs[2]};

constexpr CommandRow kFunctionsTable[] = {
    ContainerCommand("function", Group::kScripting, "7.0.0", "Commands for function libraries.", kSubcommands),
    With({.forwarding = Forwarding::kFunction},
         ScriptCommand("fcall", "7.0.0", Call, FlagsOfCall, ScriptAccess::kAny, kFunctionArgs, "Calls a function.")),
    With({.forwarding = Forwarding::kFunction},
         ScriptCommand("fcall_ro", "7.0.0", CallReadOnly, FlagsOfCall, ScriptAccess::kReadOnly, kFunctionArgs,
                       "Calls a read-only function.")),
};

}  // namespace

std::span<const CommandRow> FunctionCommands() { return kFunctionsTable; }

}  // namespace tessera
