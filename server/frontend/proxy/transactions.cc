// WATCH and EXEC. The entry node queues the commands, and sends them to their shard in one request. Those about the
// connection, such as CLIENT SETNAME, run on the entry node when the shard has replied. cross_slot/ executes a
// transaction with keys of several slots.
#include <fmt/format.h>

#include <algorithm>

#include "protocol/request_writer.h"
#include "server/execution/execution_unit.h"
#include "server/frontend/proxy/cross_slot/cross_slot.h"
#include "server/frontend/proxy/forwarding.h"
#include "server/frontend/proxy/proxy.h"
#include "server/scripting/scripts.h"

namespace tessera::proxy {
namespace {

using Place = Rule::InTransaction;

Place PlaceOf(Client& client, const QueuedCommand& command) {
  return client.proxy().rules().Of(*command.row).in_transaction;
}

bool RunsHere(Client& client, const QueuedCommand& command) {
  return PlaceOf(client, command) == Place::kEntryNode || PlaceOf(client, command) == Place::kBoth;
}

std::vector<std::string_view> ViewsOf(const QueuedCommand& command) {
  return {command.argv.begin(), command.argv.end()};
}

bool HasOneShard(Client& client) {
  const auto& links = client.proxy().links().all();
  return std::ranges::count_if(links, [](const auto& link) { return link.second->owns_slots(); }) == 1;
}

// Returns what CommonSlot does, or nothing if it has refused the transaction.
std::optional<int> SlotOfTransaction(const Request& exec) {
  Client& client = exec.client;
  const auto& watch = client.watch();
  int slot = CommonSlot(exec, !watch ? kNoKeys : watch->slots.size() > 1 ? kSeveralSlots : watch->slots.begin()->first);
  for (const QueuedCommand& command : client.session().transaction.commands) {
    const Place place = PlaceOf(client, command);
    if (place == Place::kNever || (place == Place::kOnlyShard && !HasOneShard(client))) {
      client.Refuse(exec.row, fmt::format("ERR '{}' cannot be part of a transaction on proxy-port",
                                          client.services().commands.FullName(*command.row)));
      return std::nullopt;
    }
    if (place == Place::kAllShards && !HasOneShard(client)) slot = kSeveralSlots;
    if (place == Place::kShard) slot = CommonSlot({client, *command.row, ViewsOf(command)}, slot);
  }
  // Prepared work must do the same on any primary of its shard.
  const auto needs_one_slot = [&client](const QueuedCommand& command) {
    return PlaceOf(client, command) == Place::kOnlyShard || !cross_slot::IsSupported(*command.row);
  };
  if (slot != kSeveralSlots || std::ranges::none_of(client.session().transaction.commands, needs_one_slot)) return slot;
  RefuseCrossSlot(exec);
  return std::nullopt;
}

void AppendCommands(Client& client, std::span<const QueuedCommand> commands, Part& part) {
  Scripts& scripts = client.services().scripts;
  const auto uses_fieldset = [&](const QueuedCommand& command) {
    return client.proxy().rules().Of(*command.row).forward == ToOwnerWithFieldset;
  };
  if (client.session().fieldsets != nullptr || std::ranges::any_of(commands, uses_fieldset))
    AppendFieldsets(client.session(), std::nullopt, part.request);
  AppendDirective(part.request, Directive::kQueue);
  std::set<const std::string*> sent_scripts;
  for (const QueuedCommand& command : commands) {
    if (PlaceOf(client, command) == Place::kEntryNode) continue;
    const CommandRow& row = *command.row;
    part.writes |= row.can_write();
    if (row.group == Group::kScripting && part.has_keys)
      AppendDirective(part.request, Directive::kSettled, {std::to_string(part.slot)});
    if (row.name.starts_with("evalsha")) {
      const std::string* code = scripts.CodeOf(command.argv[1]);
      if (code != nullptr && sent_scripts.insert(code).second)
        AppendDirective(part.request, Directive::kScript, {*code});
    } else if (row.name.starts_with("eval")) {
      scripts.Remember(command.argv[1]);
    }
    AppendDirective(part.request, Directive::kQueue, ViewsOf(command));
  }
}

void FinishExec(Client& client, std::span<const QueuedCommand> commands, std::string_view of_shards) {
  Session& session = client.session();
  const auto runs_on_shard = [&](const QueuedCommand& command) {
    return PlaceOf(client, command) != Place::kEntryNode;
  };
  const std::vector<std::string_view> replies = protocol::RawElements(of_shards);
  client.Unwatch();
  if (protocol::IsRawError(of_shards) || protocol::IsRawNull(of_shards) ||
      std::ssize(replies) != std::ranges::count_if(commands, runs_on_shard)) {
    session.out.Append(of_shards);
  } else {
    const ExecutionUnit::Nesting nesting(client.services().unit);
    session.reply.Array(std::ssize(commands));
    auto reply = replies.begin();
    for (const QueuedCommand& command : commands) {
      if (RunsHere(client, command))
        client.RunHereNow(*command.row, ViewsOf(command));
      else if (!session.muted())
        session.out.Append(*reply);
      if (runs_on_shard(command)) ++reply;
    }
  }
  if (session.tracking != nullptr) session.tracking->next_is_exception = false;
  if (session.reply_mode == ReplyMode::kSkipNext) session.reply_mode = ReplyMode::kSkip;
  client.ShareSession(std::ranges::any_of(commands, [&](const auto& command) { return RunsHere(client, command); }));
}

void ExecAcrossSlots(const Request& exec, std::vector<QueuedCommand> commands) {
  Client& client = exec.client;
  std::vector<QueuedCommand> of_shards;
  for (QueuedCommand& command : commands)
    if (PlaceOf(client, command) != Place::kEntryNode)
      of_shards.push_back({command.row, RunsHere(client, command) ? command.argv : std::move(command.argv)});
  cross_slot::RunTransaction(
      exec, std::move(of_shards),
      [&client, commands = std::move(commands)](std::string_view reply) { FinishExec(client, commands, reply); });
}

}  // namespace

void ForwardWatch(const Request& request) {
  Client& client = request.client;
  if (client.session().transaction.open) return client.RunHereNow(request.row, request.argv);  // which refuses it
  client.queue().Add(PartsOf(request, SplitBySlot(request.argv, {.step = 1})), [&client](std::span<Part> parts) {
    auto& watch = client.watch();
    for (const Part& part : parts) {
      if (protocol::IsRawError(part.reply)) continue;
      if (!watch) watch = Client::Watch();
      const auto& place = watch->slots.insert({part.slot, {part.node, part.asking}}).first->second;
      watch->broken |= part.node != place.node;
    }
    MergeParts(client.session(), AllSucceed, {}, parts);
  });
}

bool ExecRunsAlone(Client& client) {
  const Transaction& transaction = client.session().transaction;
  const auto needs_order = [&](const QueuedCommand& command) {
    return RunsHere(client, command) || client.proxy().rules().Of(*command.row).alone;
  };
  return client.watch() || std::ranges::any_of(transaction.commands, needs_order);
}

void ForwardExec(const Request& request) {
  Client& client = request.client;
  Transaction& transaction = client.session().transaction;
  const auto needs_shard = [&](const QueuedCommand& command) {
    return !RunsHere(client, command) && PlaceOf(client, command) != Place::kEither;
  };
  const bool alone = ExecRunsAlone(client);
  bool ends_here =
      !transaction.open || transaction.failed ||
      (!client.watch() && request.argv.size() == 1 && std::ranges::none_of(transaction.commands, needs_shard));
  const std::optional<int> slot = ends_here ? kNoKeys : SlotOfTransaction(request);
  if (!slot) return;
  if (!ends_here && client.watch() && client.watch()->broken) ends_here = transaction.watch_broken = true;
  if (ends_here) {
    if (transaction.open) client.Unwatch();
    client.RunHereNow(request.row, request.argv);
    if (alone) client.ShareSession(true);
    return;
  }

  std::vector<QueuedCommand> commands = std::exchange(transaction, {}).commands;
  if (*slot == kSeveralSlots) return ExecAcrossSlots(request, std::move(commands));
  Part part = *slot == kNoKeys ? BeginKeylessPart(request, 0) : BeginPart(request, *slot);
  AppendCommands(client, commands, part);
  protocol::AppendCommand(request.argv, &part.request);
  if (!alone) return client.queue().Add(std::move(part));
  if (const auto& watch = client.watch()) {
    part.slot = -1;
    part.node = watch->slots.begin()->second.node;
    part.asking = watch->slots.begin()->second.asking;
  }
  std::vector<Part> parts;
  parts.push_back(std::move(part));
  client.queue().Add(std::move(parts), [&client, commands = std::move(commands)](std::span<Part> answered) {
    // The watched keys are on another node now, and may have changed there.
    const bool has_moved = answered[0].slot < 0 && answered[0].refused;
    FinishExec(client, commands,
               has_moved ? protocol::RawNullArray(client.session().reply.version()) : answered[0].reply);
  });
}

}  // namespace tessera::proxy
