// TIME, INFO, SLOWLOG, LOLWUT, MODULE.
#include <fmt/format.h>

#include "server/base/version.h"
#include "server/commands/admin/guard.h"
#include "server/commands/help.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/config/config.h"
#include "server/execution/context.h"
#include "server/metrics/info.h"
#include "server/records/log.h"
#include "server/scripting/scripts.h"
#include "server/values/types.h"

namespace tessera {
namespace {

void Time(CommandContext& ctx) {
  const int64_t of_script_us = ctx.services.scripts.running().time_us();
  const int64_t now_us = of_script_us != 0 ? of_script_us : UnixUs();
  ctx.reply.Array(2);
  ctx.reply.BulkInteger(now_us / 1000000);
  ctx.reply.BulkInteger(now_us % 1000000);
}

void Info(CommandContext& ctx) { ctx.reply.Verbatim("txt", RenderInfo(ctx.services, ctx.now, ctx.argv.subspan(1))); }

void Lolwut(CommandContext& ctx) {
  protocol::ArgReader args(ctx.argv);
  if (args.Check("VERSION", 1)) args.NextInt<int32_t>();
  if (!args.ok()) return ctx.reply.Error(args.error());
  // A mosaic: one tile in a different colour.
  std::string picture;
  for (uint64_t row = 0; row < 4; ++row) {
    for (uint64_t column = 0; column < 12; ++column)
      picture += row * 12 + column == ctx.session.id % 48 ? "[#]" : "[ ]";
    picture += '\n';
  }
  ctx.reply.Verbatim(
      "txt", fmt::format("{}Tessera ver. {} (Redis ver. {})\n", picture, kTesseraVersion, ctx.config.redis_version));
}

void ModuleList(CommandContext& ctx) {
  const std::vector<const Module*> modules = ModulesOf(ctx.services.types.list());
  ctx.reply.Array(static_cast<int64_t>(modules.size()));
  for (const Module* module : modules) {
    ctx.reply.Map(4);
    ctx.reply.Bulk("name");
    ctx.reply.Bulk(module->name);
    ctx.reply.Bulk("ver");
    ctx.reply.Integer(module->version);
    ctx.reply.Bulk("path");
    ctx.reply.Bulk("");
    ctx.reply.Bulk("args");
    ctx.reply.Array(0);
  }
}

constexpr std::string_view kModuleNotAllowed =
    "ERR MODULE command not allowed. If the enable-module-command option is set to \"local\", you can run it from a "
    "local connection, otherwise you need to set this option in the configuration file, and then restart the server.";

void ModuleLoad(CommandContext& ctx) {
  if (!MayUse(ctx.config.enable_module_command, ctx.session)) return ctx.reply.Error(kModuleNotAllowed);
  log::Warning("Module {} is not loaded: Tessera does not support modules", ctx.argv[2]);
  ctx.reply.Error("ERR Error loading the extension. Please check the server logs.");
}

void ModuleUnload(CommandContext& ctx) {
  if (!MayUse(ctx.config.enable_module_command, ctx.session)) return ctx.reply.Error(kModuleNotAllowed);
  for (const Module* module : ModulesOf(ctx.services.types.list()))
    if (module->name == ctx.argv[2]) return ctx.reply.Error("ERR Error unloading module: the module is built in");
  ctx.reply.Error("ERR Error unloading module: no such module with that name");
}

constexpr ArgSpec kInfoArgs[] = {{.name = "section", .flags = kOptional | kMultiple}};
constexpr std::string_view kInfoTips[] = {"nondeterministic_output", "request_policy:all_shards",
                                          "response_policy:special"};
constexpr HistoryEntry kInfoHistory[] = {{"7.0.0", "Takes several sections."}};
constexpr ArgSpec kLolwutArgs[] = {
    {.name = "version", .type = ArgType::kInteger, .flags = kOptional, .token = "VERSION"}};
constexpr ArgSpec kModuleLoadArgs[] = {{.name = "path"}, {.name = "arg", .flags = kOptional | kMultiple}};
constexpr ArgSpec kModuleConfigArgs[] = {{.name = "name"}, {.name = "value"}};
constexpr ArgSpec kModuleLoadexArgs[] = {{.name = "path"},
                                         {.name = "configs",
                                          .type = ArgType::kBlock,
                                          .flags = kOptional | kMultiple | kMultipleToken,
                                          .token = "CONFIG",
                                          .children = kModuleConfigArgs},
                                         {.name = "args", .flags = kOptional | kMultiple, .token = "ARGS"}};
constexpr ArgSpec kModuleUnloadArgs[] = {{.name = "name"}};

constexpr CommandRow RefusedModuleSubcommand(std::string_view name, int arity, CommandHandler handler,
                                             std::string_view since, std::string_view summary,
                                             std::span<const ArgSpec> args) {
  return {.name = name,
          .arity = arity,
          .flags = kAdmin | kNoScript | kNoAsyncLoading,
          .handler = handler,
          .group = Group::kServer,
          .since = since,
          .complexity = "O(1)",
          .summary = summary,
          .args = args};
}

constexpr CommandRow kModuleSubcommands[] = {
    HelpSubcommand(Group::kServer, "5.0.0"),
    {.name = "list",
     .arity = 2,
     .flags = kAdmin | kNoScript,
     .handler = ModuleList,
     .group = Group::kServer,
     .since = "4.0.0",
     .complexity = "O(N) in the number of modules.",
     .summary = "Lists the modules of Redis whose data types are built in.",
     .tips = kUnordered},
    RefusedModuleSubcommand("load", -3, ModuleLoad, "4.0.0", "Replies with an error: modules cannot be loaded.",
                            kModuleLoadArgs),
    RefusedModuleSubcommand("loadex", -3, ModuleLoad, "7.0.0", "Replies with an error: modules cannot be loaded.",
                            kModuleLoadexArgs),
    RefusedModuleSubcommand("unload", 3, ModuleUnload, "4.0.0",
                            "Replies with an error: built-in modules cannot be unloaded.", kModuleUnloadArgs),
};
constexpr CommandRow kServerTable[] = {
    {.name = "info",
     .arity = -1,
     .flags = kLoading | kStale | kWhileCatchingUp,
     .acl = kAclDangerous,
     .handler = Info,
     .group = Group::kServer,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Reports the server's state and statistics.",
     .args = kInfoArgs,
     .tips = kInfoTips,
     .history = kInfoHistory,
     .across = {.forwarding = Forwarding::kInfo}},
    {.name = "lolwut",
     .arity = -1,
     .flags = kReadOnly | kFast,
     .handler = Lolwut,
     .group = Group::kServer,
     .since = "5.0.0",
     .summary = "Shows a picture and the version.",
     .args = kLolwutArgs,
     .across = {.forwarding = Forwarding::kEntryNode}},
    With({.forwarding = Forwarding::kEntryNode},
         ContainerCommand("module", Group::kServer, "4.0.0", "Commands for modules.", kModuleSubcommands)),
    {.name = "time",
     .arity = 1,
     .flags = kLoading | kStale | kFast,
     .handler = Time,
     .group = Group::kServer,
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Returns the server's current time.",
     .tips = kNondeterministic,
     .across = {.forwarding = Forwarding::kStateless}},
};

}  // namespace

std::span<const CommandRow> ServerCommands() { return kServerTable; }

}  // namespace tessera
