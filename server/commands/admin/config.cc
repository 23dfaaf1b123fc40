// CONFIG: the options themselves, their texts and their rewriting are in server/config/.
#include "server/base/one_line.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/databases.h"
#include "server/cluster/settings/settings_shell.h"
#include "server/cluster/settings/shared_changes.h"
#include "server/cluster/settings/shared_commands.h"
#include "server/cluster/shape/shape_shell.h"
#include "server/commands/admin/config_info.h"
#include "server/commands/admin/guard.h"
#include "server/commands/help.h"
#include "server/commands/specs.h"
#include "server/commands/table.h"
#include "server/config/option.h"
#include "server/config/option_warnings.h"
#include "server/config/options.h"
#include "server/durability/durability.h"
#include "server/execution/context.h"
#include "server/execution/eviction.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/reply_later.h"
#include "server/execution/user_file.h"
#include "server/memory/lazy_free.h"
#include "server/records/activity_log.h"
#include "server/records/key_usage.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/threads/small_files.h"

namespace tessera {
namespace {

std::string ValueForClient(const CommandContext& ctx, std::string_view option, const std::string& value) {
  if (ctx.session.via_proxy_port && protocol::EqualsIgnoreCase(option, "cluster-enabled")) return "no";
  if (protocol::EqualsIgnoreCase(option, "databases"))
    return std::to_string(DatabaseCountFor(ctx.services, ctx.session));
  return value;
}

void ConfigGet(CommandContext& ctx) {
  const config::Options::Pairs found = ctx.services.options.Get(ctx.argv.subspan(2));
  ctx.reply.Map(static_cast<int64_t>(found.size()));
  for (const auto& [name, value] : found) {
    ctx.reply.Bulk(name);
    ctx.reply.Bulk(ValueForClient(ctx, name, value));
  }
}

// The disk thread creates the files of the AOF, so a failure shows only after the option has changed.
void ReplyWhenAofIsOn(CommandContext& ctx) {
  const auto reply = [&options = ctx.services.options](Session& session, bool failed) {
    if (!failed) return session.reply.Ok();
    constexpr std::string_view kOff[] = {"appendonly", "no"};
    static_cast<void>(options.Set(kOff, {.local = true}));
    session.reply.Error(
        "ERR CONFIG SET failed (possibly related to argument 'appendonly') - Unable to turn on AOF. Check server "
        "logs.");
  };
  ctx.services.durability.ReplyWhenAofExists(ctx, reply);
}

bool NamesOnlySharedOptions(const CommandContext& ctx) {
  for (size_t i = 2; i < ctx.argv.size(); i += 2) {
    const config::Option* option = ctx.services.options.Find(ctx.argv[i]);
    if (option == nullptr || !shared::CanBeShared(*option)) return false;
  }
  return true;
}

void ConfigSet(CommandContext& ctx) {
  for (size_t i = 2; i + 1 < ctx.argv.size(); ++i) {  // a missing word may have shifted the pairs
    const config::Option* option = ctx.services.options.Find(ctx.argv[i]);
    if (option != nullptr && (option->flags & config::kSensitive) != 0) ctx.HideArgument(i + 1);
  }
  if (ctx.argv.size() % 2 != 0) return ctx.reply.Error(kSyntaxError);
  const bool is_for_all = NamesOnlySharedOptions(ctx);
  if (is_for_all && shared::RunOnAllMembers(ctx)) return;
  const config::Options::Caller caller{.local = IsLocal(ctx.session), .loading = ctx.services.durability.loading()};
  const std::vector<config::OptionWarning> known = config::OptionWarnings(ctx.services.config);
  const bool had_aof = ctx.services.config.appendonly;
  SmallFiles& files = ctx.services.small_files;
  const auto count_saves = [&files] { return files.shape.job_count() + files.shared_settings.job_count(); };
  const uint64_t saves_before = count_saves();
  const std::string refusal = ctx.services.options.Set(ctx.argv.subspan(2), caller);
  if (!refusal.empty()) return ctx.reply.Error(refusal);
  if (is_for_all) shared::RepeatOnAllMembers(ctx, ctx.argv);
  ctx.services.durability.FollowConfiguration();
  for (size_t i = 2; i + 1 < ctx.argv.size(); i += 2)
    if (const config::Option* option = ctx.services.options.Find(ctx.argv[i]); !option->InEffect())
      log::Warning("Option '{}' is accepted, but without effect in this version", option->name);
  for (const config::OptionWarning& warning : config::OptionWarnings(ctx.services.config))
    if (std::ranges::find(known, warning) == known.end()) log::Warning("Configuration: {}", OneLine(warning.text));
  if (!had_aof && ctx.services.config.appendonly) return ReplyWhenAofIsOn(ctx);
  if (count_saves() == saves_before) return ctx.reply.Ok();
  // The declared shape and an override of the shared appendonly must survive a restart.
  ReplyAfterFiles(ctx, {&files.shape, &files.shared_settings}, WriteOk);
}

// Every node gets the CONFIG REWRITE of proxy-port, and one of them is enough.
bool StoresTemporaryOptions(const CommandContext& ctx) {
  if (!ctx.session.is_forwarded()) return ctx.session.via_primary_port;
  const cluster::Core& core = ctx.services.bus->core();
  return core.OwnerOf(0) == &core.me();
}

// The other nodes may be down, or may not get the command.
void StoreTemporaryOptions(SettingsShell& settings, std::function<void(const Error&)> done) {
  const auto build = [&settings](const shared::State& state, shared::Change& change) {
    shared::StoreTemporaryOptions(state, settings.live_since(), change);
    return Error();
  };
  shared::Change change;
  shared::StoreTemporaryOptions(settings.state(), settings.live_since(), change);
  change.bodies.empty() ? done({}) : settings.Propose(build, std::move(done));
}

void ConfigRewrite(CommandContext& ctx) {
  Services& services = ctx.services;
  const cluster::shape::Shape shape =
      services.cluster != nullptr ? services.cluster->shape().agent().declaration().shape : cluster::shape::Shape();
  services.user_file.UpdateConfiguration();
  std::function<void()> confirm;
  if (services.bus != nullptr && !services.options.config_file().empty())
    confirm = services.bus->settings().BeforeWriting(ConfigurationEdits::File::kConfiguration);
  FileWorker& file = services.small_files.configuration;
  file.Run(services.options.PrepareRewrite(), [&services, shape, confirm](const Error& error) {
    if (error) return log::Warning("CONFIG REWRITE failed: {}", error.text());
    if (services.cluster != nullptr) services.cluster->shape().OnConfigRewritten(shape);
    if (confirm) confirm();
    log::Notice("CONFIG REWRITE executed with success.");
  });
  if (!StoresTemporaryOptions(ctx)) return ReplyAfterFiles(ctx, {&file}, WriteOkOrError);
  // A transaction cannot wait for the other nodes.
  const bool waits = MayBlock(ctx);
  const PendingCommand pending = waits ? Defer(ctx, nullptr, Concerns::kSettings) : PendingCommand();
  const auto reply = [pending](const Error& error) {
    pending.Finish([&](protocol::ReplyWriter& out) { WriteOkOrError(out, error); });
  };
  file.Await([&settings = services.bus->settings(), reply](const Error& error) {
    error ? reply(error) : StoreTemporaryOptions(settings, reply);
  });
  if (!waits) ReplyAfterFiles(ctx, {&file}, WriteOkOrError);
}

void ConfigResetstat(CommandContext& ctx) {
  ctx.services.stats.Reset();
  ctx.services.activity.Reset();
  ctx.services.stats.freed_keys_at_reset = ctx.keyspace.freed_keys();
  ctx.services.key_usage.ResetSlots();
  ctx.services.lazy_free.ResetCount();
  ctx.services.eviction.ResetFigures();
  ctx.reply.Ok();
}

constexpr ArgSpec kConfigGetParameterArgs[] = {{.name = "parameter"}};
constexpr ArgSpec kConfigGetArgs[] = {
    {.name = "parameter", .type = ArgType::kBlock, .flags = kMultiple, .children = kConfigGetParameterArgs}};
constexpr HistoryEntry kConfigGetHistory[] = {{"7.0.0", "Takes several patterns."}};
constexpr ArgSpec kConfigInfoArgs[] = {{.name = "pattern", .flags = kMultiple}};
constexpr ArgSpec kConfigSetParameterValueArgs[] = {{.name = "parameter"}, {.name = "value"}};
constexpr ArgSpec kConfigSetArgs[] = {
    {.name = "parameter_value", .type = ArgType::kBlock, .flags = kMultiple, .children = kConfigSetParameterValueArgs}};
constexpr std::string_view kOnAllNodesTips[] = {"request_policy:all_nodes", "response_policy:all_succeeded"};
constexpr HistoryEntry kConfigSetHistory[] = {{"7.0.0", "Takes several options."}};
constexpr CommandRow kConfigSubcommands[] = {
    AdminSubcommand("get", -3, ConfigGet, "2.0.0", "O(N) in the number of options.", "Shows options and their values.",
                    kConfigGetArgs, {}, kConfigGetHistory),
    HelpSubcommand(Group::kServer, "5.0.0"),
    AdminSubcommand("info", -3, ConfigInfo, "9.2.0", "O(N) in the number of options.",
                    "Shows the type, flags and valid values of options.", kConfigInfoArgs),
    With({.forwarding = Forwarding::kAllNodes, .merging = Merging::kAllSucceed},
         AdminSubcommand("resetstat", 2, ConfigResetstat, "2.0.0", "O(1)", "Resets the statistics of INFO.", {},
                         kOnAllNodesTips)),
    With({.forwarding = Forwarding::kAllNodes, .merging = Merging::kAllSucceed},
         AdminSubcommand("rewrite", 2, ConfigRewrite, "2.8.0", "O(1)",
                         "Writes the options in effect to the configuration file.", {}, kOnAllNodesTips)),
    With({.forwarding = Forwarding::kSharedOptions},
         AdminSubcommand("set", -4, ConfigSet, "2.0.0", "O(N) in the number of options.",
                         "Changes options while the server runs.", kConfigSetArgs, kOnAllNodesTips, kConfigSetHistory)),
};
constexpr CommandRow kConfigTable[] = {
    {.name = "config",
     .arity = -2,
     .flags = kWhileCatchingUp,
     .group = Group::kServer,
     .since = "2.0.0",
     .complexity = "Depends on the subcommand.",
     .summary = "Commands for the configuration.",
     .subcommands = kConfigSubcommands,
     .across = {.forwarding = Forwarding::kEntryNode}},
};

}  // namespace

std::span<const CommandRow> ConfigCommands() { return kConfigTable; }

}  // namespace tessera
