#include "server/cluster/transactions/trial_keyspace.h"

#include "cluster/base/slot.h"
#include "protocol/ascii.h"
#include "server/execution/dispatcher.h"
#include "server/execution/slice_scheduler.h"

namespace tessera::transactions {
namespace {

constexpr size_t kTrialAddressSpaceBytes = size_t{8} << 30;

bool IsValidFlush(Argv argv) {
  return argv.size() == 1 || (argv.size() == 2 && (protocol::EqualsIgnoreCase(argv[1], "SYNC") ||
                                                   protocol::EqualsIgnoreCase(argv[1], "ASYNC")));
}

}  // namespace

TrialKeyspace::TrialKeyspace(Services& services)
    : services_(services),
      keyspace_({.databases = services.keyspace.database_count(),
                 .hash_seed = services.keyspace.hash_seed(),
                 .arena_bytes_max = kTrialAddressSpaceBytes}) {
  keyspace_.AddObserver(this);
}

TrialKeyspace::Scope::Scope(TrialKeyspace& trial, const Session& session, int64_t now_ms)
    : trial_(trial),
      changes_since_save_(trial.services_.stats.dirty),
      nesting_(trial.services_.unit),
      doing_(trial.services_.unit, &session, /*writes=*/false) {
  trial.keyspace_.SetNow(now_ms);
  trial.services_.unit.Begin();
}

TrialKeyspace::Scope::~Scope() {
  trial_.services_.unit.End();
  trial_.services_.stats.dirty = changes_since_save_;
  store::Keyspace& keyspace = trial_.keyspace_;
  for (int db = 0; db < keyspace.database_count(); ++db)
    if (keyspace.db(db).size() != 0) keyspace.db(db).Flush();
  while (keyspace.FreeStep()) trial_.services_.scheduler.KeepAlive();
  trial_.outcome_ = {};
}

CommandContext TrialKeyspace::ContextOf(Session& session, protocol::ReplyWriter& reply, const CommandRow& row,
                                        Argv argv) {
  const Now now = {keyspace_.now_ms(), MonotonicUs()};
  services_.dispatcher.CatchUp(now.mono_us);
  return {row, argv, session, reply, keyspace_, now, services_, services_.config, this};
}

void TrialKeyspace::Execute(CommandContext& ctx) {
  using Propagation = CommandContext::Propagation;
  if (!UsesAllKeys(ctx.row)) {
    ctx.row.handler(ctx);
  } else if (IsValidFlush(ctx.argv)) {
    // The handler would also save this node's dataset.
    ctx.row.name == "flushall" ? keyspace_.FlushAll() : ctx.db().Flush();
  }
  if (ctx.propagation == Propagation::kForced ||
      (ctx.propagation == Propagation::kAsChanged && !outcome_.changed.empty()))
    OnPropagate(ctx.session.db, ctx.argv);
  services_.scheduler.KeepAlive();
}

bool TrialKeyspace::Repeat(int db, Argv effect) {
  const CommandRow* row = ExecutableRow(services_.commands.FindInLog(effect), effect.size());
  if (row == nullptr) return false;
  Session& session = repeater_.session;
  session.db = db;
  const uint64_t errors = session.reply.error_count();
  CommandContext ctx = ContextOf(session, session.reply, *row, effect);
  ctx.now.unix_ms = TimeOfEffect(*row, ctx.now.unix_ms);
  services_.unit.set_repeats_effect(is_repeating_ = true);
  Execute(ctx);
  services_.unit.set_repeats_effect(is_repeating_ = false);
  session.out.Clear();
  return session.reply.error_count() == errors;
}

bool TrialKeyspace::Load(std::string_view copy) {
  keyspace_.SetExpiryMode(store::ExpiryMode::kIgnore);
  const bool is_complete =
      ForEachItem(copy, keyspace_.database_count(), [this](Item, int db, Argv argv) { return Repeat(db, argv); });
  keyspace_.SetExpiryMode(std::nullopt);
  return is_complete;
}

void TrialKeyspace::OnPropagate(int db, Argv command) {
  if (!is_repeating_) outcome_.propagated.push_back({db, {command.begin(), command.end()}});
}

void TrialKeyspace::OnEvent(int db, char event_class, std::string_view event, std::string_view key, Argv fields) {
  if (is_repeating_ || event_class == 'm') return;  // a miss would make a read write to its shard
  std::vector<std::string_view> words = {{&event_class, 1}, event, key};
  words.insert(words.end(), fields.begin(), fields.end());
  AppendItem(outcome_.events.emplace_back(cluster::SlotOf(key), "").second, Item::kEvent, db, words);
}

// The owner applies the effects at the same time of day, so there the same keys and elements have expired.
void TrialKeyspace::OnChange(int db, uint16_t /*slot*/, std::string_view key, store::ChangeKind kind) {
  if (std::exchange(elements_have_expired_, false) || kind == store::ChangeKind::kExpired) return;
  if (!is_repeating_ && kind != store::ChangeKind::kForm) outcome_.changed.insert({db, std::string(key)});
}

}  // namespace tessera::transactions
