#include "server/proxy/cross_slot/copies.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "cluster/base/slot.h"
#include "protocol/ascii.h"
#include "server/config/config.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/dispatcher.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/cross_slot/patterns.h"
#include "server/store/list_object.h"

namespace tessera::proxy::cross_slot {
namespace {

using transactions::AppendItem;
using transactions::Item;

// The commands start again for each of these.
constexpr size_t kUndeclaredKeysMax = 100, kPreviewsMax = 1000;

// Nothing if its keys are in several slots.
std::optional<int> OnlySlotOf(const CommandTable& commands, Argv command) {
  const CommandRow& row = *commands.FindInLog(command).row;
  if (PatternsOf(row, command)) return std::nullopt;
  std::vector<KeyPosition> keys;
  FindRoutedKeys(row, command, keys);
  int slot = kAnyShard;
  for (const KeyPosition& key : keys) {
    const int own = cluster::SlotOf(command[static_cast<size_t>(key.index)]);
    if (const int other = std::exchange(slot, own); other != kAnyShard && other != own) return std::nullopt;
  }
  return slot;
}

// These depend on the client's session, or on whether a script runs.
bool MayRunAtOwner(const CommandRow& row) {
  return !row.has(kEndsTransaction) && !row.name.starts_with("sort") &&
         !(row.group == Group::kHash && row.name == "set");
}

}  // namespace

Copies::Result Copies::Run(Plan& plan, const Session& client, int64_t now_ms, int64_t time_us) {
  transactions::DetachedSession detached(client);
  const Scope scope(*this, detached.session, now_ms);
  plan_ = &plan;
  time_us_ = time_us;
  effect_bytes_ = 0;
  for (auto& [key, copy] : plan.copies) {
    copy.stays() ? void(changes_[cluster::SlotOf(key.name)]) : LoadCopy(protocol::RawText(copy.reply));
    if (!plan.may_start_again) std::string().swap(copy.reply);
  }
  keyspace_.SeedRandom(static_cast<uint64_t>(time_us));
  RunCommands(detached.session);
  changes_.clear();
  return std::exchange(result_, {});
}

void Copies::RunCommands(Session& session) {
  size_t reply_bytes = 0;
  for (Command& command : plan_->commands) {
    command.reply.clear();
    command.effects.clear();
    if (!command.on_copies || MustStop() || !result_.conditions_hold) continue;
    command_ = &command;
    if (command.is_script()) seed_ = static_cast<uint32_t>(keyspace_.RandomBelow(UINT32_MAX));
    session.db = command.db;
    session.last_command = command.row;
    const bool is_exec = session.transaction.open = command.row->has(kEndsTransaction);
    Call(session, session.reply, *command.row, command.argv);
    if (!command.pieces.empty()) command.effects.clear();
    reply_bytes += session.out.size();
    if (session.link->OutputFull() || reply_bytes > BufferLimit(services_.config.proto_max_bulk_len))
      result_.error = "ERR The reply is too large";
    else
      MoveOutput(session.out, session.out.size(), command.reply);
    result_.conditions_hold = !is_exec || MustStop() || command.reply == "*0\r\n";
  }
}

void Copies::LoadCopy(std::string_view items) {
  if (!Load(items)) result_.error = "ERR This node cannot read a value of another shard";
}

void Copies::NeedWhole(const Key& key, bool may_stay) {
  Copy& copy = plan_->copies[key];
  if (copy.excerpt.whole && (may_stay || !copy.stays())) return;
  copy = {{.whole = true, .small_bytes = may_stay ? plan_->small_bytes : UINT64_MAX}};
  result_.is_incomplete = true;
  if (may_stay && ++plan_->undeclared_keys > kUndeclaredKeysMax)
    result_.error =
        fmt::format("ERR A script with keys of several slots can use at most {} undeclared keys. Pass them in KEYS",
                    kUndeclaredKeysMax);
}

void Copies::OnOtherKey(int db, std::string_view key) {
  constexpr size_t kBytesPerCopy = 256;
  if (is_repeating() || result_.error) return;
  if (command_->uses_any_slot || std::ranges::binary_search(command_->slots, cluster::SlotOf(key))) {
    const size_t copies = plan_->copies.size();
    NeedWhole({db, std::string(key)}, /*may_stay=*/false);
    if (plan_->copies.size() != copies) plan_->other_key_bytes += kBytesPerCopy + key.size();
  }
  if (std::cmp_greater(plan_->other_key_bytes, services_.config.proxy_max_transfer))
    result_.error = std::string(transactions::kTooLarge);
}

std::string Copies::Refusal(int db, const CommandRow& row, Argv argv) {
  if (transactions::UsesAllKeys(row)) return "ERR Script attempted to access the keys of all shards";
  const bool needs_node = row.keys.empty() && (row.has(kWrite | kAdmin | kShowsAnyKey) || row.group == Group::kModule);
  const bool needs_index = row.name.starts_with("ft.") && !row.name.starts_with("ft.sug");
  if (needs_node || needs_index || !IsSupported(row))
    return fmt::format("ERR '{}' is not allowed in a script with keys of several slots",
                       services_.commands.FullName(row));
  std::string refusal;
  ForEachKey(row, argv, db, keyspace_.database_count(), [&](int key_db, size_t index) {
    if (!std::ranges::binary_search(command_->slots, cluster::SlotOf(argv[index])))
      refusal = UndeclaredKeyError(argv[index]);
    else if (!row.has(kPubsub) && !result_.error)
      NeedWhole({key_db, std::string(argv[index])}, /*may_stay=*/true);
  });
  return refusal;
}

void Copies::Call(Session& session, protocol::ReplyWriter& reply, const CommandRow& row, Argv argv) {
  CommandContext ctx = ContextOf(session, reply, row, argv);
  std::set<Key> keys;
  if (!changes_.empty() && row.group != Group::kScripting && !row.has(kPubsub))
    ForEachKey(row, argv, session.db, keyspace_.database_count(), [&](int db, size_t index) {
      keys.insert({db, std::string(argv[index])});
    });
  if (keys.size() == 1 && Stays(*keys.begin()) && !MustStop() && MayRunAtOwner(row))
    return RunAtOwner(ctx, *keys.begin());
  std::erase_if(keys, [this](const Key& key) { return !Stays(key); });
  for (const Key& key : keys) LoadExcerpt(ctx, key);
  if (MustStop()) return reply.Null();
  Execute(ctx);
  if (command_->pieces.empty() || !changes_.empty()) AddEffects(ctx);
  for (const Key& key : keys) keyspace_.db(key.db).Erase(key.name);
  outcome_ = {};
}

bool Copies::Stays(const Key& key) const {
  const auto copy = plan_->copies.find(key);
  return copy != plan_->copies.end() && copy->second.stays();
}

std::optional<std::string_view> Copies::Ask(const Key& key, std::string_view question) {
  const int slot = cluster::SlotOf(key.name);
  const auto [preview, is_new] = plan_->previews.try_emplace({slot, std::string(changes_[slot]).append(question)});
  if (const std::string_view result = protocol::RawText(preview->second); !result.empty()) return result;
  result_.is_incomplete = true;
  Copy& copy = plan_->copies.at(key);
  const int64_t bytes = protocol::RawInteger(copy.reply);
  const bool is_cheaper_to_copy =
      bytes <= services_.config.proxy_max_transfer && std::cmp_greater(copy.previews++ * plan_->small_bytes, bytes);
  if (!is_new || is_cheaper_to_copy || plan_->previews.size() > kPreviewsMax) {
    plan_->previews.erase(preview);
    NeedWhole(key, /*may_stay=*/false);
  }
  return std::nullopt;
}

void Copies::RunAtOwner(CommandContext& ctx, const Key& key) {
  std::string question;
  AppendItem(question, Item::kSettings, 0, {"0", ctx.reply.version() == 3 ? "3" : "2"});
  AppendItem(question, Item::kRun, ctx.session.db, ctx.argv);
  const std::optional<std::string_view> result = Ask(key, question);
  const size_t length = result ? protocol::ReplyScanner().Scan(*result) : 0;
  if (!result || length == protocol::ReplyScanner::kIncomplete || length == protocol::ReplyScanner::kInvalid) {
    if (result) NeedWhole(key, /*may_stay=*/false);
    return ctx.reply.Null();
  }
  protocol::OutputBuffer bytes;
  protocol::ReplyWriter writer(&bytes, ctx.reply.version());
  bytes.Append(result->substr(0, length));
  ctx.reply.Splice(writer);
  if (length == result->size()) return;
  EffectsFor(key.name) = result->substr(length);
  CountEffects(command_->effects.size() - 1);
}

void Copies::LoadExcerpt(const CommandContext& ctx, const Key& key) {
  const Need need = NeedOf(ctx.row, ctx.argv);
  const bool has_excerpt = need.extend != nullptr && ctx.row.group != Group::kStream;  // that has no entries
  const std::set<size_t> destinations = MayRunAtOwner(ctx.row) ? DestinationsOf(ctx.row, ctx.argv) : std::set<size_t>();
  Excerpt excerpt;
  ForEachKey(ctx.row, ctx.argv, ctx.session.db, keyspace_.database_count(), [&](int db, size_t index) {
    if (db != key.db || ctx.argv[index] != key.name) return;
    has_excerpt ? need.extend(ctx.argv, index, excerpt) : void(excerpt.whole |= !destinations.contains(index));
  });
  if (excerpt.whole) return NeedWhole(key, /*may_stay=*/false);
  std::string question;
  excerpt.AppendTo(question, key.db, key.name);
  if (const std::optional<std::string_view> items = Ask(key, question)) LoadCopy(*items);
}

std::string& Copies::EffectsFor(std::string_view key) {
  return command_->effects.emplace_back(cluster::SlotOf(key), "").second;
}

void Copies::AddEffects(CommandContext& ctx) {
  auto& effects = command_->effects;
  const size_t first = effects.size();
  for (const auto& [db, argv] : outcome_.propagated) {
    const Words command(argv.begin(), argv.end());
    if (const std::optional<int> slot = OnlySlotOf(services_.commands, command)) {
      AppendItem(effects.emplace_back(*slot, "").second, Item::kEffect, db, command);
    } else if (!AddMove(ctx, command)) {
      effects.resize(first);
      AddValues(ctx);
      break;
    }
  }
  // The excerpt of the destination does not show whether it has the members already. The first effect is the ZADD.
  if (ctx.row.name.ends_with("zmove")) {
    const std::initializer_list<std::string_view> words = {"z", "zadd", ctx.argv[2]};
    std::string zadd;
    AppendItem(zadd, Item::kEvent, ctx.session.db, words);
    if (std::erase_if(outcome_.events, [&zadd](const auto& event) { return event.second == zadd; }) != 0)
      AppendItem(effects[first].second, Item::kEventOfChange, ctx.session.db, words);
  }
  std::ranges::move(outcome_.events, std::back_inserter(effects));
  CountEffects(first);
}

void Copies::CountEffects(size_t first) {
  for (const auto& [slot, items] : std::span(command_->effects).subspan(first)) {
    effect_bytes_ += items.size();
    if (const auto changes = changes_.find(slot); changes != changes_.end()) changes->second += items;
  }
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
  for (const auto& [db, key] : std::exchange(outcome_.changed, {})) {
    ctx.session.db = db;
    if (!transactions::AppendCopy(ctx, key, {.whole = true}, static_cast<size_t>(ctx.config.proxy_max_transfer),
                                  EffectsFor(key)))
      result_.error = std::string(transactions::kTooLarge);
  }
  ctx.session.db = selected;
}

void Copies::OnBlock(const KeyWait& wait) {
  if (command_->is_script()) return;
  result_.wait = Wait{{}, wait.type, wait.size_min, wait.deadline_us, {wait.argv.begin(), wait.argv.end()}};
  for (const std::string_view key : wait.keys) {
    const store::EntryRef entry = keyspace_.db(command_->db).Peek(key);
    result_.wait->keys.emplace_back(key, transactions::LastIdOf(entry ? entry.object() : nullptr));
  }
}

}  // namespace tessera::proxy::cross_slot
