#include "server/frontend/group/sentinel_catalog.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <vector>

#include "protocol/args.h"
#include "protocol/ascii.h"

namespace tessera::sentinel {
namespace {

// A command or a subcommand, as COMMAND shows it.
struct Listed {
  std::string name;
  int arity;
  uint8_t traits = 0;
  std::string_view summary = {};
  std::vector<Listed> subcommands = {};
};

std::vector<Listed> ListCommands() {
  std::vector<Listed> all;
  for (const Command& command : Commands()) {
    const bool is_top = command.subcommand.empty();
    if (all.empty() || all.back().name != command.name)
      all.push_back({std::string(command.name), is_top ? command.arity : -2, is_top ? command.traits : uint8_t{0}});
    if (!is_top)
      all.back().subcommands.push_back(
          {fmt::format("{}|{}", command.name, command.subcommand), command.arity, command.traits, command.summary});
  }
  return all;
}

// Null for each name that is unknown. Without names, all commands.
std::vector<const Listed*> Select(const std::vector<Listed>& all, std::span<const std::string_view> argv) {
  std::vector<const Listed*> selected;
  if (argv.size() <= 2)
    for (const Listed& command : all) selected.push_back(&command);
  for (size_t i = 2; i < argv.size(); ++i) {
    const Listed*& found = selected.emplace_back();
    for (const Listed& command : all) {
      if (protocol::EqualsIgnoreCase(command.name, argv[i])) found = &command;
      for (const Listed& subcommand : command.subcommands)
        if (protocol::EqualsIgnoreCase(subcommand.name, argv[i])) found = &subcommand;
    }
  }
  return selected;
}

// No command of this port has keys, and ACL categories do not apply here.
void WriteListedInfo(protocol::ReplyWriter& reply, const Listed& command) {
  reply.Array(10);
  reply.Bulk(command.name);
  reply.Integer(command.arity);
  const bool before_login = (command.traits & kBeforeLogin) != 0;
  reply.Set(before_login ? 1 : 0);
  if (before_login) reply.SimpleString("no_auth");
  for (int i = 0; i < 3; ++i) reply.Integer(0);
  for (int i = 0; i < 3; ++i) reply.Set(0);
  reply.Array(static_cast<int64_t>(command.subcommands.size()));
  for (const Listed& subcommand : command.subcommands) WriteListedInfo(reply, subcommand);
}

void WriteListedDocs(protocol::ReplyWriter& reply, const Listed& command) {
  reply.Bulk(command.name);
  reply.Map(command.subcommands.empty() ? 2 : 3);
  for (const std::string_view text : {std::string_view("summary"), command.summary, {"group"}, {"sentinel"}})
    reply.Bulk(text);
  if (command.subcommands.empty()) return;
  reply.Bulk("subcommands");
  reply.Map(static_cast<int64_t>(command.subcommands.size()));
  for (const Listed& subcommand : command.subcommands) WriteListedDocs(reply, subcommand);
}

// Bounds the reply to a client that needs no password.
bool RefuseManyNames(Context& ctx) {
  constexpr size_t kNamesMax = 100;
  if (ctx.argv.size() <= 2 + kNamesMax) return false;
  ctx.session.reply.Error(fmt::format("ERR sentinel-port describes at most {} commands at once", kNamesMax));
  return true;
}

}  // namespace

void Help(Context& ctx) {
  std::vector<std::string> lines = {protocol::UpperAscii(ctx.argv[0]) +
                                    " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"};
  for (const Command& command : Commands()) {
    if (command.summary.empty() || !protocol::EqualsIgnoreCase(command.name, ctx.argv[0])) continue;
    lines.push_back(protocol::UpperAscii(command.subcommand) +
                    ((command.traits & kNamesGroup) != 0 ? " <group-name>" : ""));
    lines.push_back(fmt::format("    {}", command.summary));
  }
  ctx.session.reply.Array(static_cast<int64_t>(lines.size()));
  for (const std::string& line : lines) ctx.session.reply.SimpleString(line);
}

void CommandInfo(Context& ctx) {
  if (RefuseManyNames(ctx)) return;
  const std::vector<Listed> all = ListCommands();
  const std::vector<const Listed*> selected = Select(all, ctx.argv);
  ctx.session.reply.Array(static_cast<int64_t>(selected.size()));
  for (const Listed* command : selected)
    command != nullptr ? WriteListedInfo(ctx.session.reply, *command) : ctx.session.reply.Null();
}

void CommandDocs(Context& ctx) {
  if (RefuseManyNames(ctx)) return;
  const std::vector<Listed> all = ListCommands();
  std::vector<const Listed*> selected = Select(all, ctx.argv);
  std::erase(selected, nullptr);
  ctx.session.reply.Map(static_cast<int64_t>(selected.size()));
  for (const Listed* command : selected) WriteListedDocs(ctx.session.reply, *command);
}

void CommandCount(Context& ctx) { ctx.session.reply.Integer(static_cast<int64_t>(ListCommands().size())); }

void CommandList(Context& ctx) {
  std::vector<std::string> names;
  for (const Listed& command : ListCommands()) {
    names.push_back(command.name);
    for (const Listed& subcommand : command.subcommands) names.push_back(subcommand.name);
  }
  ctx.session.reply.Array(static_cast<int64_t>(names.size()));
  for (const std::string& name : names) ctx.session.reply.Bulk(name);
}

}  // namespace tessera::sentinel
