#include "server/frontend/proxy/cross_slot/copies.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "cluster/base/slot.h"
#include "protocol/ascii.h"
#include "server/cluster/transactions/detached_session.h"
#include "server/config/config.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/dispatcher.h"
#include "server/execution/slice_scheduler.h"
#include "server/frontend/proxy/cross_slot/cross_slot.h"
#include "server/store/list_object.h"

namespace tessera::proxy::cross_slot {
namespace {

using transactions::AppendItem;
using transactions::Item;

constexpr size_t kAddressSpaceBytes = size_t{8} << 30;

void Imitate(const Session& client, Session& session) {
  session.user = client.user;
  session.peer = client.peer;
  session.name = client.name;
  session.of_valkey = client.of_valkey;
  session.via_proxy_port = true;
  session.reply.set_version(client.reply.version());
  if (client.fieldsets != nullptr) session.fieldsets = std::make_unique<Fieldsets>(*client.fieldsets);
}

// Nothing if its keys are in several slots.
std::optional<int> OnlySlotOf(const CommandTable& commands, Argv command) {
  std::vector<KeyPosition> keys;
  FindRoutedKeys(*commands.FindInLog(command).row, command, keys);
  int slot = kAnyShard;
  for (const KeyPosition& key : keys) {
    const int own = cluster::SlotOf(command[static_cast<size_t>(key.index)]);
    if (const int other = std::exchange(slot, own); other != kAnyShard && other != own) return std::nullopt;
  }
  return slot;
}

}  // namespace

Copies::Copies(Services& services)
    : services_(services),
      keyspace_({.databases = services.keyspace.database_count(),
                 .hash_seed = services.keyspace.hash_seed(),
                 .arena_bytes_max = kAddressSpaceBytes}) {
  keyspace_.AddObserver(this);
}

CommandContext Copies::ContextOf(Session& session, protocol::ReplyWriter& reply, const CommandRow& row, Argv argv) {
  const Now now = {keyspace_.now_ms(), MonotonicUs()};
  services_.dispatcher.CatchUp(now.mono_us);
  return {row, argv, session, reply, keyspace_, now, services_, services_.config, this};
}

Copies::Result Copies::Run(Plan& plan, const Session& client, int64_t now_ms) {
  transactions::DetachedSession detached(client.id);
  Session& session = detached.session;
  Imitate(client, session);
  plan_ = &plan;
  effect_bytes_ = 0;
  keyspace_.SetNow(now_ms);
  const uint64_t changes_since_save = services_.stats.dirty;
  const ExecutionUnit::Nesting nesting(services_.unit);
  const ExecutionUnit::Doing doing(services_.unit, &session, /*writes=*/false);
  services_.unit.Begin();
  Load(session);
  size_t reply_bytes = 0;
  for (Command& command : plan.commands) {
    if (!command.on_copies || result_.error || result_.missing || !result_.conditions_hold) continue;
    command_ = &command;
    session.db = command.db;
    session.last_command = command.row;
    const bool is_exec = session.transaction.open = command.row->has(kEndsTransaction);
    Call(session, session.reply, *command.row, command.argv);
    reply_bytes += session.out.size();
    if (detached.OutputFull() || reply_bytes > BufferLimit(services_.config.proto_max_bulk_len))
      result_.error = "ERR The reply is too large";
    else
      MoveOutput(session.out, session.out.size(), command.reply);
    result_.conditions_hold = !is_exec || command.reply == "*0\r\n";
  }
  services_.unit.End();
  services_.stats.dirty = changes_since_save;
  command_ = nullptr;
  for (int db = 0; db < keyspace_.database_count(); ++db)
    if (keyspace_.db(db).size() != 0) keyspace_.db(db).Flush();
  while (keyspace_.FreeStep()) services_.scheduler.KeepAlive();
  return std::exchange(result_, {});
}

void Copies::Load(Session& session) {
  const auto load = [&](Item /*item*/, int db, Argv argv) {
    const CommandRow* row = ExecutableRow(services_.commands.FindInLog(argv), argv.size());
    session.db = db;
    if (row != nullptr) Call(session, session.reply, *row, argv);
    session.out.Clear();
    return row != nullptr && session.reply.error_count() == 0;
  };
  keyspace_.SetExpiryMode(store::ExpiryMode::kIgnore);
  for (auto& [key, copy] : plan_->copies)
    if (!transactions::ForEachItem(protocol::RawText(std::exchange(copy.reply, {})), keyspace_.database_count(), load))
      result_.error = "ERR This node cannot read a value of another shard";
  keyspace_.SetExpiryMode(std::nullopt);
}

std::string Copies::RefusalInScript(int db, const CommandRow& row, Argv argv) {
  if (transactions::UsesAllKeys(row)) return "ERR Script attempted to access the keys of all shards";
  const bool needs_node = row.keys.empty() && (row.has(kWrite | kAdmin | kShowsAnyKey) || row.group == Group::kModule);
  if (needs_node || !IsSupported(row) || row.name.starts_with("ft."))
    return fmt::format("ERR '{}' is not allowed in a script with keys of several slots",
                       services_.commands.FullName(row));
  std::string refusal;
  ForEachKey(row, argv, db, keyspace_.database_count(), [&](int key_db, size_t index) {
    if (!std::ranges::binary_search(command_->slots, cluster::SlotOf(argv[index])))
      refusal = UndeclaredKeyError(argv[index]);
    if (!row.has(kPubsub)) OnOtherKey(key_db, argv[index]);
  });
  return result_.missing ? "ERR The script starts again" : result_.error ? result_.error.text() : refusal;
}

void Copies::OnOtherKey(int db, std::string_view key) {
  if (command_ == nullptr || result_.missing || !std::ranges::binary_search(command_->slots, cluster::SlotOf(key)))
    return;
  const auto copy = plan_->copies.find({db, std::string(key)});
  if (copy == plan_->copies.end() || !copy->second.excerpt.whole) result_.missing = Key{db, std::string(key)};
}

void Copies::Call(Session& session, protocol::ReplyWriter& reply, const CommandRow& row, Argv argv) {
  using Propagation = CommandContext::Propagation;
  CommandContext ctx = ContextOf(session, reply, row, argv);
  if (!transactions::UsesAllKeys(row)) {
    row.handler(ctx);
  } else if (argv.size() == 1 || (argv.size() == 2 && IsAmong(protocol::LowerAscii(argv[1]), "sync async"))) {
    // The handler would also save this node's dataset.
    row.name == "flushall" ? keyspace_.FlushAll() : ctx.db().Flush();
  }
  if (ctx.propagation == Propagation::kForced || (ctx.propagation == Propagation::kAsChanged && !changed_.empty()))
    OnPropagate(session.db, argv);
  if (command_ != nullptr && command_->pieces.empty()) AddEffects(ctx);
  propagated_.clear();
  changed_.clear();
  events_.clear();
  services_.scheduler.KeepAlive();
}

std::string& Copies::EffectsFor(std::string_view key) {
  return command_->effects.emplace_back(cluster::SlotOf(key), "").second;
}

void Copies::AddEffects(CommandContext& ctx) {
  auto& effects = command_->effects;
  const size_t first = effects.size();
  for (const auto& [db, argv] : propagated_) {
    const Words command(argv.begin(), argv.end());
    if (const std::optional<int> slot = OnlySlotOf(services_.commands, command)) {
      AppendItem(effects.emplace_back(*slot, "").second, Item::kEffect, db, command);
    } else if (!AddMove(ctx, command)) {
      effects.resize(first);
      AddValues(ctx);
      break;
    }
  }
  std::ranges::move(events_, std::back_inserter(effects));
  for (size_t i = first; i < effects.size(); ++i) effect_bytes_ += effects[i].second.size();
  if (std::cmp_greater(effect_bytes_, services_.config.proxy_max_transfer))
    result_.error = std::string(transactions::kTooLarge);
}

// The copies are only excerpts, so a move becomes a removal and an insertion.
bool Copies::AddMove(const CommandContext& ctx, const Words& command) {
  const std::string_view name = services_.commands.FindInLog(command).row->name;
  if (!IsAmong(name, "smove lmove rpoplpush")) return false;
  const auto add = [&](std::initializer_list<std::string_view> effect) {
    AppendItem(EffectsFor(effect.begin()[1]), Item::kEffect, ctx.session.db, effect);
  };
  const std::string_view from = command[1], to = command[2];
  const store::EntryRef destination = keyspace_.db(ctx.session.db).Peek(to);
  if (name == "smove") {
    const std::string_view member = command[3];
    const std::string expiry = transactions::ExpiryOfMember(destination, member);
    add({"SREM", from, member});
    add({"SADD", to, member});
    expiry.empty() ? add({"SPERSIST", to, "MEMBERS", "1", member})
                   : add({"SPEXPIREAT", to, expiry, "MEMBERS", "1", member});
    return true;
  }
  using Side = store::List::Side;
  const bool from_head = name == "lmove" && protocol::EqualsIgnoreCase(command[3], "LEFT");
  const bool to_head = name != "lmove" || protocol::EqualsIgnoreCase(command[4], "LEFT");
  const auto& list = static_cast<const store::List&>(*destination.object());
  store::IntScratch scratch;
  add({to_head ? "LPUSH" : "RPUSH", to, list.Last(to_head ? Side::kHead : Side::kTail).value().Text(scratch)});
  add({from_head ? "LPOP" : "RPOP", from});
  return true;
}

void Copies::AddValues(CommandContext& ctx) {
  const int selected = ctx.session.db;
  for (const auto& [db, key] : std::exchange(changed_, {})) {
    ctx.session.db = db;
    if (!transactions::AppendCopy(ctx, key, {.whole = true}, static_cast<size_t>(ctx.config.proxy_max_transfer),
                                  EffectsFor(key)))
      result_.error = std::string(transactions::kTooLarge);
  }
  ctx.session.db = selected;
}

void Copies::OnPropagate(int db, Argv command) {
  if (command_ != nullptr) propagated_.push_back({db, {command.begin(), command.end()}});
}

void Copies::OnEvent(int db, char event_class, std::string_view event, std::string_view key, Argv fields) {
  if (event_class == 'm') return;  // a miss would make a read write to its shard
  Words words = {{&event_class, 1}, event, key};
  words.insert(words.end(), fields.begin(), fields.end());
  AppendItem(events_.emplace_back(cluster::SlotOf(key), "").second, Item::kEvent, db, words);
}

void Copies::OnBlock(const KeyWait& wait) {
  if (command_ == nullptr || command_->is_script()) return;
  result_.wait = Wait{{}, wait.type, wait.size_min, wait.deadline_us, {wait.argv.begin(), wait.argv.end()}};
  for (const std::string_view key : wait.keys) {
    const store::EntryRef entry = keyspace_.db(command_->db).Peek(key);
    result_.wait->keys.emplace_back(key, transactions::LastIdOf(entry ? entry.object() : nullptr));
  }
}

// The owner applies the effects at the same time of day, so there the same keys and elements have expired.
void Copies::OnChange(int db, uint16_t /*slot*/, std::string_view key, store::ChangeKind kind) {
  if (std::exchange(elements_have_expired_, false) || kind == store::ChangeKind::kExpired) return;
  if (command_ != nullptr && kind != store::ChangeKind::kForm) changed_.insert({db, std::string(key)});
}

}  // namespace tessera::proxy::cross_slot
