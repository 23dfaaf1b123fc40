// WATCH and EXEC. The entry node queues the commands, and sends them to their shard in one request. cross_slot/
// executes a transaction with keys of several shards. When the shards have replied, the remaining commands follow one
// by one: those about the connection, such as CLIENT SETNAME, and those for all nodes, such as INFO.
#include <algorithm>

#include "protocol/ascii.h"
#include "protocol/request_writer.h"
#include "server/execution/dispatcher.h"
#include "server/execution/eviction.h"
#include "server/execution/execution_unit.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/forwarding.h"
#include "server/proxy/one_shard.h"
#include "server/proxy/proxy.h"
#include "server/proxy/session_state.h"
#include "server/scripting/scripts.h"

namespace tessera::proxy {
namespace {

using Place = Rule::InTransaction;

Place PlaceOf(Client& client, const QueuedCommand& command) {
  return client.proxy().rules().Of(*command.row).in_transaction;
}

bool RunsHere(Place place) { return place == Place::kEntryNode || place == Place::kBoth; }
bool RunsOnShard(Place place) { return place != Place::kEntryNode && place != Place::kAfterwards; }

// A queued command, and where it runs in this transaction.
struct Step {
  QueuedCommand command;
  Place place;
};

std::vector<std::string_view> ViewsOf(const QueuedCommand& command) {
  return {command.argv.begin(), command.argv.end()};
}

bool HasOneShard(Client& client) {
  const auto& links = client.proxy().links().all();
  return std::ranges::count_if(links, [](const auto& link) { return link.second->owns_slots(); }) == 1;
}

// A query over all shards normally runs after the transaction, and would see its later writes. So the queries among the
// returned number of first commands run within it, under a lock of all slots.
size_t CountUpToEarlyQueries(Client& client, std::span<const QueuedCommand> commands) {
  size_t count = 0, next = 0;
  for (; next < commands.size() && !commands[next].row->can_write() && !commands[next].row->selects_database(); ++next)
    if (commands[next].row->queries_all_shards()) count = next + 1;
  const auto is_supported = [](const QueuedCommand& command) { return cross_slot::IsSupported(*command.row); };
  if (count == 0 || next == commands.size() || HasOneShard(client)) return 0;
  return std::ranges::all_of(commands, is_supported) ? count : 0;
}

// Returns what CommonSlot does, or nothing if it has refused the transaction.
std::optional<int> SlotOfTransaction(const Request& exec) {
  Client& client = exec.client;
  const auto& watch = client.watch();
  int slot = CommonSlot(exec, !watch ? kNoKeys : watch->slots.size() > 1 ? kSeveralSlots : watch->slots.begin()->first);
  if (CountUpToEarlyQueries(client, client.session().transaction.commands) != 0) slot = kSeveralSlots;
  bool changes_functions = false;
  for (const QueuedCommand& command : client.session().transaction.commands) {
    // It would call the old function.
    if (changes_functions && command.row->is_forwarded_as(Forwarding::kFunction)) {
      client.Refuse(exec.row, "ERR A transaction on proxy-port cannot call a function after it has changed one");
      return std::nullopt;
    }
    const Place place = PlaceOf(client, command);
    changes_functions |=
        place == Place::kAfterwards && command.row->group == Group::kScripting && command.row->has(kWrite);
    if (place == Place::kAllShards && !HasOneShard(client)) slot = kSeveralSlots;
    if (place == Place::kShard) slot = CommonSlot({client, *command.row, ViewsOf(command)}, slot);
  }
  const auto is_supported = [](const QueuedCommand& command) { return cross_slot::IsSupported(*command.row); };
  if (slot != kSeveralSlots || std::ranges::all_of(client.session().transaction.commands, is_supported)) return slot;
  RefuseCrossSlot(exec);
  return std::nullopt;
}

// For a transaction with keys of several slots. Returns kSeveralSlots if it cannot run in place.
int SlotOfOnlyShard(const Request& exec, std::span<const Step> steps) {
  OneShard shard(exec.client.proxy());
  shard.AddKeys(exec.row, exec.argv);
  for (const auto& [command, place] : steps) {
    if (place == Place::kAllShards && !HasOneShard(exec.client)) return kSeveralSlots;
    if (place == Place::kShard) shard.AddKeys(*command.row, ViewsOf(command));
  }
  if (const auto& watch = exec.client.watch()) {
    for (const auto& [slot, place] : watch->slots) {
      shard.AddSlot(static_cast<cluster::Slot>(slot));
      if (place.asking || place.node.get() != shard.node()) return kSeveralSlots;
    }
  }
  return shard.node() != nullptr ? shard.Conclude() : kSeveralSlots;
}

std::vector<Step> PlaceCommands(Client& client, std::vector<QueuedCommand> commands, bool has_one_slot) {
  std::vector<Step> steps;
  steps.reserve(commands.size());
  const size_t early = CountUpToEarlyQueries(client, commands);
  for (QueuedCommand& command : commands) {
    Place place = PlaceOf(client, command);
    if (steps.size() < early && command.row->queries_all_shards()) {
      place = Place::kAllShards;
    } else if (place == Place::kOnlyShard) {
      // Work that is prepared on several shards must do the same on any primary, so it has no such commands.
      place = has_one_slot && HasOneShard(client) ? Place::kShard : Place::kAfterwards;
    } else if (place == Place::kAfterwards) {
      const auto& argv = command.argv;
      if (has_one_slot && command.row->is_forwarded_as(Forwarding::kDebug) &&
          protocol::EqualsIgnoreCase(argv[1], "sleep"))
        place = Place::kEither;
      // A later EVALSHA of the transaction needs the script.
      if (command.row->is_forwarded_as(Forwarding::kSharedScript)) client.services().scripts.Remember(argv[2]);
    }
    steps.push_back({std::move(command), place});
  }
  return steps;
}

void AppendCommands(Client& client, std::span<const Step> steps, Part& part) {
  Scripts& scripts = client.services().scripts;
  const auto uses_fieldset = [&](const Step& step) {
    return step.command.row->is_forwarded_as(Forwarding::kWithFieldset);
  };
  if (client.session().fieldsets != nullptr || std::ranges::any_of(steps, uses_fieldset))
    AppendFieldsets(client.session(), std::nullopt, part.request);
  AppendDirective(part.request, Directive::kQueue);
  std::set<const std::string*> sent_scripts;
  for (const auto& [command, place] : steps) {
    if (!RunsOnShard(place)) continue;
    const CommandRow& row = *command.row;
    part.writes |= row.can_write();
    part.has_script |= row.is_script();
    if (row.is_forwarded_as(Forwarding::kScriptDigest)) {
      const std::string* code = scripts.CodeOf(command.argv[1]);
      if (code != nullptr && sent_scripts.insert(code).second)
        AppendDirective(part.request, Directive::kScript, {*code});
    } else if (row.is_forwarded_as(Forwarding::kScriptCode)) {
      scripts.Remember(command.argv[1]);
    }
    AppendDirective(part.request, Directive::kQueue, ViewsOf(command));
  }
}

// Writes the reply to EXEC, and executes the commands that the shards have not.
class ExecReply : public std::enable_shared_from_this<ExecReply> {
 public:
  ExecReply(Client& client, std::vector<Step> steps)
      : client_(client), session_(client.session()), steps_(std::move(steps)), muted_(session_.muted()) {
    if (session_.subscribed.any()) client.HoldPushes();
  }

  void Begin(std::string_view of_shards) {
    client_.Unwatch();
    replies_ = protocol::RawElements(of_shards);
    if (protocol::IsRawError(of_shards) || protocol::IsRawNull(of_shards) ||
        std::ssize(replies_) != std::ranges::count_if(steps_, RunsOnShard, &Step::place)) {
      session_.out.Append(of_shards);
      return End();
    }
    if (std::ranges::count(steps_, Place::kAfterwards, &Step::place) != 0)
      replies_ = protocol::RawElements(kept_replies_ = of_shards);
    client_.HoldPushes();
    if (!muted_) session_.reply.Array(std::ssize(steps_));
    Continue();
  }

 private:
  void Continue() {
    // CLIENT REPLY SKIP has ended when EXEC was sent.
    const bool is_skipped = muted_ && session_.reply_mode == ReplyMode::kOn;
    if (is_skipped) session_.reply_mode = ReplyMode::kSkip;
    const std::weak_ptr<void> alive = client_.lifetime();
    bool waits = false;
    for (; next_ < steps_.size() && !waits && !alive.expired(); ++next_) {
      Run(steps_[next_]);
      waits = steps_[next_].place == Place::kAfterwards && !client_.queue().empty();
    }
    if (is_skipped && session_.reply_mode == ReplyMode::kSkip) session_.reply_mode = ReplyMode::kOn;
    if (!waits) return End();
    client_.queue().CallWhenEmpty([self = shared_from_this()] { self->Continue(); });
  }

  void Run(const Step& step) {
    const CommandRow& row = *step.command.row;
    if (step.place == Place::kAfterwards) {
      client_.queue().SetState(EncodeState(session_));
      client_.proxy().rules().Of(row).forward({client_, row, ViewsOf(step.command)});
    } else if (RunsHere(step.place)) {
      const ExecutionUnit::Nesting nesting(client_.services().unit);
      client_.RunHereNow(row, ViewsOf(step.command));
    } else if (!session_.muted()) {
      session_.out.Append(replies_[next_reply_]);
    }
    next_reply_ += RunsOnShard(step.place);
  }

  void End() {
    if (session_.tracking != nullptr) session_.tracking->next_is_exception = false;
    if (session_.reply_mode == ReplyMode::kSkipNext) session_.reply_mode = ReplyMode::kSkip;
    client_.ReleasePushes();
    client_.ShareSession(std::ranges::any_of(steps_, RunsHere, &Step::place));
  }

  Client& client_;
  Session& session_;
  const std::vector<Step> steps_;
  const bool muted_;
  std::string kept_replies_;
  std::vector<std::string_view> replies_;  // of the shards
  size_t next_ = 0, next_reply_ = 0;
};

void ExecAcrossSlots(const Request& exec, std::vector<Step> steps) {
  std::vector<QueuedCommand> of_shards;
  for (auto& [command, place] : steps)
    if (RunsOnShard(place))
      of_shards.push_back({command.row, RunsHere(place) ? command.argv : std::move(command.argv)});
  cross_slot::RunTransaction(exec, std::move(of_shards),
                             [reply = std::make_shared<ExecReply>(exec.client, std::move(steps))](
                                 std::string_view replies) { reply->Begin(replies); });
}

}  // namespace

bool IsFull(Services& services) {
  // A running script has stopped the clock, and no key may be evicted under it.
  return services.eviction.limit() != 0 && !services.scripts.running().active() && services.dispatcher.gates().IsFull();
}

void QueueUnlessFull(const Request& request) {
  const int slot = CommonSlot(request);
  std::vector<Part> parts = {{.slot = slot, .muted = request.client.session().muted(), .answered = slot < 0}};
  AppendQuestion(parts[0].request, Directive::kIsFull);
  request.client.queue().Add(std::move(parts), [kept = std::make_shared<KeptRequest>(request)](std::span<Part> answer) {
    const auto& [client, row, argv] = kept->request;
    if (answer[0].reply == kYes) return client.Refuse(row, std::string(kOutOfMemoryRefusal));
    client.services().dispatcher.Queue(client.session(), row, argv);
  });
}

void ForwardWatch(const Request& request) {
  Client& client = request.client;
  if (client.session().transaction.open) return client.RunHereNow(request.row, request.argv);  // which refuses it
  client.queue().Add(PartsOf(request, SplitBySlot(client.proxy().hash_prefixes(), request.argv, {.step = 1})),
                     [&client](std::span<Part> parts) {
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
    return RunsHere(PlaceOf(client, command)) || client.proxy().rules().Of(*command.row).alone;
  };
  return client.watch() || client.session().subscribed.any() || std::ranges::any_of(transaction.commands, needs_order);
}

void ForwardExec(const Request& request) {
  Client& client = request.client;
  Transaction& transaction = client.session().transaction;
  const auto needs_shard = [&](const QueuedCommand& command) {
    return !RunsHere(PlaceOf(client, command)) && PlaceOf(client, command) != Place::kEither;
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

  std::vector<Step> steps = PlaceCommands(client, std::exchange(transaction, {}).commands, *slot != kSeveralSlots);
  const int target = *slot == kSeveralSlots ? SlotOfOnlyShard(request, steps) : *slot;
  // An attempt that is undone would break the watches of other clients.
  const auto expects_other_shards = [&](const Step& step) {
    return step.command.row->is_script() && client.proxy().script_history().ExpectsOtherShards(ViewsOf(step.command));
  };
  if (target == kSeveralSlots || std::ranges::any_of(steps, expects_other_shards))
    return ExecAcrossSlots(request, std::move(steps));
  Part part = target == kNoKeys ? BeginKeylessPart(request, 0) : BeginPart(request, target);
  part.has_several_slots = *slot == kSeveralSlots;
  AppendCommands(client, steps, part);
  protocol::AppendCommand(request.argv, &part.request);
  if (!alone) return client.queue().Add(std::move(part));
  if (const auto& watch = client.watch()) {
    part.slot = -1;
    part.node = watch->slots.begin()->second.node;
    part.asking = watch->slots.begin()->second.asking;
  }
  std::vector<Part> parts;
  parts.push_back(std::move(part));
  client.queue().Add(std::move(parts), [&client, reply = std::make_shared<ExecReply>(client, std::move(steps))](
                                           std::span<Part> answered) {
    if (answered[0].needs_shards)
      return cross_slot::Repeat(client, answered[0], [reply](std::string_view replies) { reply->Begin(replies); });
    // The watched keys are on another node now, and may have changed there.
    const bool has_moved = answered[0].slot < 0 && answered[0].refused;
    reply->Begin(has_moved ? protocol::RawNullArray(client.session().reply.version()) : answered[0].reply);
  });
}

}  // namespace tessera::proxy
