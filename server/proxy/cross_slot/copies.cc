#include "server/proxy/cross_slot/copies.h"
#include "server/execution/command_accounting.h"

#include <fmt/format.h>

#include <algorithm>
#include <cassert>
#include <utility>

#include "cluster/base/slot.h"
#include "server/config/config.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/dispatcher.h"
#include "server/execution/draws.h"
#include "server/proxy/cross_slot/cross_slot.h"
#include "server/proxy/cross_slot/patterns.h"
#include "server/rows/one_slot_commands.h"
#include "server/store/list_object.h"

namespace tessera::proxy::cross_slot {
namespace {

using transactions::AppendItem;
using transactions::Item;

constexpr uint64_t kUnreachedSeconds = 3600;

// Nothing if its keys are in several slots.
std::optional<int> OnlySlotOf(const CommandTable& commands, const store::Keyspace& keyspace, Argv command) {
  const CommandRow& row = *commands.FindInLog(command).row;
  if (PatternsOf(row, command)) return std::nullopt;
  int slot = kAnyShard;
  for (const RequestKey& key : RequestKeys(row, command)) {
    const int own = keyspace.SlotOf(key.name);
    if (const int other = std::exchange(slot, own); other != kAnyShard && other != own) return std::nullopt;
  }
  return slot;
}

}  // namespace

void Copies::Begin(Plan& plan, Shards& shards, const Session& client, std::string id, int64_t time_us) {
  assert(!shards.all().empty());
  plan_ = &plan;
  shards_ = &shards;
  detached_.emplace(client);
  detached_->session.no_touch = client.no_touch;
  detached_->session.draws = plan.draws;
  if (plan.draws != nullptr) plan.draws->Rewind();
  client_tracks_ = client.tracking != nullptr;
  id_ = std::move(id);
  time_us_ = time_us;
  effect_bytes_ = loaded_bytes_ = 0;
  sends_values_ = has_changed_keys_ = false;
  keyspace_.SetNow(std::ranges::min_element(shards.all(), {}, &Shard::now_ms)->now_ms);
  keyspace_.SeedRandom(static_cast<uint64_t>(time_us));
  fiber_.Assign([this] { RunCommands(); });
}

std::optional<Copies::Result> Copies::Continue(Error failure) {
  assert(!services_.unit.under_way());
  if (failure) result_.error = std::move(failure);
  clocks_differ_ = std::ranges::any_of(shards_->all(),
                                       [this](const Shard& shard) { return shard.now_ms != shards_->all()[0].now_ms; });
  {
    const Scope scope(*this, detached_->session);
    part_began_us_ = MonotonicUs();
    fiber_.Resume();
  }
  if (!fiber_.has_returned()) {
    EndPart();
    return std::nullopt;
  }
  Clear();
  changes_.clear();
  loops_ = {};
  deletions_ = {};
  replaceable_.clear();
  first_keys_ = decltype(first_keys_)();
  flushed_.clear();
  detached_.reset();
  return std::exchange(result_, {});
}

void Copies::Fail(std::string_view error) {
  if (!result_.error) result_.error = std::string(error);
}

void Copies::RequireDatabases(transactions::Databases databases) {
  if ((databases & ~plan_->locked_databases) != 0) Fail(kPlanHasChanged);
  plan_->locked_databases |= databases;
}

bool Copies::RequireAllSlots(const CommandContext& ctx) {
  RequireDatabases(DatabasesOf(ctx.row, ctx.session.db));
  if (!std::exchange(plan_->uses_all_slots, true)) Fail(kPlanHasChanged);
  return !MustStop();
}

void Copies::RunCommands() {
  for (auto& [key, copy] : plan_->copies)
    Receive(key, copy, std::exchange(copy.reply, {}), copy.excerpt.whole ? Copy::State::kWhole : Copy::State::kExcerpt);
  Session& session = detached_->session;
  size_t reply_bytes = 0;
  for (Command& command : plan_->commands) {
    command.reply.clear();
    command.effects.clear();
    if (!command.pieces.empty()) replaceable_.clear();  // the owners run it, and it may read these keys
    if (!command.on_copies || MustStop() || !result_.conditions_hold) continue;
    command_ = &command;
    session.db = command.db;
    session.last_command = command.row;
    const bool is_exec = session.transaction.open = command.row->has(kEndsTransaction);
    if (command.is_script()) loops_.keys.AddList(Argv(command.argv).subspan(3));
    Call(session, session.reply, *command.row, command.argv);
    EndPart();
    if (command.guesses != nullptr && !MustStop()) command.guesses->Learn(undeclared_keys_);
    undeclared_keys_.clear();
    if (!command.pieces.empty()) replaceable_.clear();
    reply_bytes += session.out.size();
    if (session.link->OutputFull() || reply_bytes > BufferLimit(services_.config.proto_max_bulk_len))
      result_.error = "ERR The reply is too large";
    else
      MoveOutput(session.out, session.out.size(), command.reply);
    result_.conditions_hold = !is_exec || MustStop() || command.reply == "*0\r\n";
  }
}

void Copies::EndPart() {
  assert(command_ != nullptr && command_->on_copies);
  Session& session = detached_->session;
  const CommandContext ctx = ContextOf(session, session.reply, *command_->row, command_->argv);
  const int64_t duration_us = ctx.now.mono_us - std::exchange(part_began_us_, ctx.now.mono_us);
  command_->held_us += duration_us;
  RecordCommand(ctx, session, {.duration_us = duration_us, .extent = Extent::kPart});
}

Error Copies::RefusalInScript(const CommandRow& row) const {
  const bool is_emulated = row.is_forwarded_as(Forwarding::kAllKeys) || row.is_forwarded_as(Forwarding::kScan) ||
                           row.is_forwarded_as(Forwarding::kFlush) || row.queries_all_shards();
  const bool needs_node = row.keys.empty() && (row.has(kWrite | kAdmin | kShowsAnyKey) || row.group == Group::kModule);
  const bool needs_index = row.name.starts_with("ft.") && !row.name.starts_with("ft.sug");
  if (is_emulated || (!needs_node && !needs_index && !row.uses_all_keys() && IsSupported(row))) return {};
  return fmt::format("ERR '{}' is not allowed in a script with keys of several shards. The script has changed nothing",
                     services_.commands.FullName(row));
}

void Copies::Call(Session& session, protocol::ReplyWriter& reply, const CommandRow& row, Argv argv) {
  if (command_->is_script() && !row.is_script())
    if (const Error refusal = RefusalInScript(row)) Fail(refusal.text());
  if (MustStop()) return reply.Null();
  const bool counts = command_->is_script() ? !row.is_script() : CanInfluenceScripts(row);
  const CommandDraws draws(keyspace_, counts ? plan_->draws.get() : nullptr);
  CommandContext ctx = ContextOf(session, reply, row, argv);
  const int64_t began_us = HeldUs();
  const uint64_t errors = reply.error_count();
  if (row.queries_all_shards()) {
    RunQuery(ctx);
  } else if (row.uses_all_keys()) {
    RunOnAllKeys(ctx);
  } else if (command_->is_script() && ListsElements(row)) {
    RunAndKeepNames(ctx);
  } else {
    RunOnKeys(ctx);
  }
  if (plan_->has_script && !row.is_script() && !IsDeletion(row) && !row.has(kUntouched | kPubsub)) NoteUsedKeys(ctx);
  unreached_keys_.clear();
  if (command_->is_script() && row.has(kWrite) && !MustStop()) ListNextPops(ctx);
  outcome_ = {};
  using Failure = CommandContext::Failure;
  command_->is_error_counted = ctx.failure == Failure::kCounted;
  // The command of the client is recorded when its request has ended (accounting.h).
  if (&session == &detached_->session || MustStop()) return;
  if (row.queries_all_shards()) return;  // its shard has recorded it
  const Failure failure = reply.error_count() != errors ? Failure::kNew : Failure::kNone;
  RecordCommand(ctx, detached_->session, {.duration_us = HeldUs() - began_us, .failure = failure});
}

void Copies::NoteUsedKeys(const CommandContext& ctx) {
  for (const RequestKey& named : KeysOf(ctx)) {
    const auto copy = plan_->copies.find({named.db, std::string(named.name)});
    if (copy != plan_->copies.end() && !unreached_keys_.contains(copy->first)) copy->second.is_used = true;
  }
}

// A write can end before it reaches its destination, as RPOPLPUSH from a missing list does. The copy then keeps the
// idle time that it gets here.
Copies::IdleTimes Copies::MakeIdle(const CommandContext& ctx) {
  IdleTimes before;
  const bool has_destination = ctx.row.has(kWrite) && ctx.row.keys.size() > 1;
  if (!plan_->has_script || !has_destination || keyspace_.counts_uses() || detached_->session.no_touch) return before;
  for (const RequestKey& named : KeysOf(ctx)) {
    store::Database& db = keyspace_.db(named.db);
    const store::EntryRef entry = db.Peek(named.name);
    if (entry && before.try_emplace({named.db, std::string(named.name)}, keyspace_.IdleSeconds(entry)).second)
      db.SetIdleSeconds(named.name, kUnreachedSeconds);
  }
  return before;
}

void Copies::FindUnreachedKeys(const IdleTimes& before) {
  for (const auto& [key, seconds] : before) {
    const store::EntryRef entry = keyspace_.db(key.db).Peek(key.name);
    if (!entry || keyspace_.IdleSeconds(entry) < kUnreachedSeconds) continue;
    keyspace_.db(key.db).SetIdleSeconds(key.name, seconds);
    unreached_keys_.insert(key);
  }
}

void Copies::ReplyWithBytes(CommandContext& ctx, std::string_view reply) {
  protocol::OutputBuffer bytes;
  protocol::ReplyWriter writer(&bytes, ctx.reply.version());
  bytes.Append(reply);
  ctx.reply.Splice(writer);
}

void Copies::NoteChange(const Key& key) {
  has_changed_keys_ = true;
  const auto copy = plan_->copies.find(key);
  if (copy == plan_->copies.end()) return;
  copy->second.digest = 0;
  ++copy->second.changes;
}

std::string Copies::ReadCopies(const CommandContext& ctx, Argv argv) {
  protocol::OutputBuffer bytes;
  protocol::ReplyWriter writer(&bytes);
  CommandContext reading = ContextOf(ctx.session, writer, *services_.commands.FindInLog(argv).row, argv);
  reading.row.handler(reading);
  return bytes.TakeAll();
}

void Copies::RunOnKeys(CommandContext& ctx) {
  const CommandRow& row = ctx.row;
  std::set<Key> keys;
  if (plan_->MayUsePreviews() && !row.is_script())
    for (const RequestKey& key : KeysOf(ctx)) keys.insert({key.db, std::string(key.name)});
  // A shard channel is no key, but its message is an effect for the owner of its slot.
  if (command_->is_script()) Fetch(keys, IsDeletion(row) ? Use::kDeletion : Use::kAny);
  if (MustStop()) return ctx.reply.Null();
  if (row.has(kPubsub)) keys.clear();
  if (keys.size() == 1 && NeedsPreview(ctx, *keys.begin())) return RunAtOwner(ctx, *keys.begin());
  const bool has_one_key = keys.size() == 1;
  const auto has_copy = [this](const Key& key) { return !Stays(key); };
  std::erase_if(keys, has_copy);
  for (const Key& key : keys)
    if (ShouldTravel(key)) FetchWholeValue(key);
  std::erase_if(keys, has_copy);
  if (has_one_key && !keys.empty() && MayRunAtOwner(row)) return RunAtOwner(ctx, *keys.begin());
  for (const Key& key : keys) LoadExcerpt(ctx, key);
  std::erase_if(keys, has_copy);
  if (PatternsOf(row, ctx.argv)) FetchKeysOfPatterns(ctx);
  if (MustStop()) return ctx.reply.Null();
  bool has_converted_times = false;
  const IdleTimes idle_times = MakeIdle(ctx);
  if (clocks_differ_ && row.group != Group::kScripting && !row.has(kPubsub)) {
    has_converted_times = ExecuteByOwnersClocks(ctx);
  } else {
    Execute(ctx);
  }
  FindUnreachedKeys(idle_times);
  // Only commands on whole values pass an expiry time on. The others may have run on excerpts.
  const bool as_values = has_converted_times && (row.group == Group::kString || row.group == Group::kGeneric);
  if (command_->pieces.empty() || plan_->MayUsePreviews()) AddEffects(ctx, as_values);
  for (const Key& key : keys) keyspace_.db(key.db).Erase(key.name);
}

// A command for one shard runs at that shard's time. Any other runs at the earliest time, with the expiry times of its
// keys converted to that clock and back. So a time to live stays the same when a value moves to another shard.
bool Copies::ExecuteByOwnersClocks(CommandContext& ctx) {
  std::map<Key, int64_t> times;
  for (const RequestKey& named : KeysOf(ctx)) {
    const Key key = {named.db, std::string(named.name)};
    times[key] = TimeOf(key);
  }
  const int64_t earliest_ms = keyspace_.now_ms();
  const auto is_as_first = [&times](const auto& entry) { return entry.second == times.begin()->second; };
  if (!times.empty() && std::ranges::all_of(times, is_as_first) && !PatternsOf(ctx.row, ctx.argv))
    ctx.now.unix_ms = times.begin()->second;
  for (const auto& [key, own_ms] : times) ConvertExpiry(key, own_ms, ctx.now.unix_ms);
  keyspace_.SetNow(ctx.now.unix_ms);
  Execute(ctx);
  bool has_converted = false;
  for (const auto& [key, own_ms] : times) has_converted |= ConvertExpiry(key, ctx.now.unix_ms, own_ms);
  keyspace_.SetNow(earliest_ms);
  return has_converted;
}

std::string& Copies::EffectsFor(std::string_view key) {
  return command_->effects.emplace_back(services_.keyspace.SlotOf(key), "").second;
}

void Copies::AddEffects(CommandContext& ctx, bool as_values) {
  auto& effects = command_->effects;
  const size_t first = effects.size();
  for (const Key& key : outcome_.changed) NoteChange(key);
  // Such a command has changed something that WATCH does not see.
  if (outcome_.changed.empty() && !outcome_.propagated.empty() && !ctx.row.has(kPubsub))
    for (const RequestKey& key : KeysOf(ctx)) NoteChange({key.db, std::string(key.name)});
  for (const auto& [db, argv] : outcome_.propagated) {
    const Words command(argv.begin(), argv.end());
    if (const std::optional<int> slot = OnlySlotOf(services_.commands, services_.keyspace, command)) {
      AppendItem(effects.emplace_back(*slot, "").second, Item::kEffect, db, command);
    } else if (!AddMove(ctx, command)) {
      as_values = true;
    }
  }
  if (as_values) {
    effects.resize(first);
    AddValues(ctx);
  } else if (!replaceable_.empty() && effects.size() != first) {
    NoteReplaceable(ctx, first);
  }
  // The excerpt of the destination does not show whether it has the members already. The first effect is the ZADD.
  if (ctx.row.across.needs == Needs::kMovedMembers) {
    const std::initializer_list<std::string_view> words = {"z", "zadd", ctx.argv[2]};
    std::string zadd;
    AppendItem(zadd, Item::kEvent, ctx.session.db, words);
    if (std::erase_if(outcome_.events, [&zadd](const auto& event) { return event.second == zadd; }) != 0)
      AppendItem(effects[first].second, Item::kEventOfChange, ctx.session.db, words);
  }
  std::ranges::move(outcome_.events, std::back_inserter(effects));
  CountEffects(first);
}

void Copies::NoteReplaceable(const CommandContext& ctx, size_t first) {
  std::vector<Key> keys;
  for (const RequestKey& key : KeysOf(ctx)) keys.push_back({key.db, std::string(key.name)});
  const bool changes_only_its_key = keys.size() == 1 && ctx.row.has(kWrite) && ctx.row.group != Group::kModule;
  if (!changes_only_its_key) return replaceable_.clear();
  const auto known = replaceable_.find(keys[0]);
  for (size_t i = first; known != replaceable_.end() && i < command_->effects.size(); ++i)
    known->second.push_back({command_, i});
}

void Copies::CountEffects(size_t first) {
  for (size_t i = first; i < command_->effects.size(); ++i) {
    const auto& [slot, items] = command_->effects[i];
    effect_bytes_ += items.size();
    if (plan_->MayUsePreviews() && slot >= 0) changes_[slot].push_back({command_, i});
  }
  if (std::cmp_greater(effect_bytes_, services_.config.proxy_max_transfer))
    result_.error = std::string(transactions::kTooLarge);
}

// The copies are only excerpts, so a move becomes a removal and an insertion.
bool Copies::AddMove(const CommandContext& ctx, const Words& command) {
  const Repetition repetition = services_.commands.FindInLog(command).row->across.repetition;
  if (repetition != Repetition::kSetMove && repetition != Repetition::kListMove) return false;
  const auto add = [&](Argv effect) { AppendItem(EffectsFor(effect[1]), Item::kEffect, ctx.session.db, effect); };
  const store::EntryRef destination = keyspace_.db(ctx.session.db).Peek(command[2]);
  if (repetition == Repetition::kSetMove) {
    const SetMove move(command);
    move.Repeat(transactions::ExpiryOfMember(destination, move.member), add);
    return true;
  }
  using Side = store::List::Side;
  const ListMove move(command);
  const auto& list = static_cast<const store::List&>(*destination.object());
  store::IntScratch scratch;
  move.Repeat(list.Last(move.to_head ? Side::kHead : Side::kTail).value().Text(scratch), add);
  return true;
}

void Copies::AddValues(CommandContext& ctx) {
  sends_values_ = true;
  const int selected = ctx.session.db;
  for (const auto& [db, key] : std::exchange(outcome_.changed, {})) {
    ctx.session.db = db;
    // The owner sends the event `new` only for the effects that it gets.
    if (plan_->small_bytes != UINT64_MAX && !ctx.TellsOfNewKeys() && !Stays({db, key})) {
      const Effect value = {command_, command_->effects.size()};
      for (const Effect& earlier : std::exchange(replaceable_[{db, key}], {value}))
        effect_bytes_ -= std::exchange(earlier.items(), {}).size();
    }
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
