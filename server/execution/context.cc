#include "server/execution/context.h"

#include "server/clients/pubsub.h"
#include "server/config/config.h"
#include "server/execution/blocked_keys.h"
#include "server/execution/dispatcher.h"
#include "server/execution/execution_unit.h"
#include "server/execution/parallel_reader.h"
#include "server/execution/trial.h"
#include "server/records/stats.h"

namespace tessera {
namespace {

// Who imports sees what has expired, as a primary's stream does.
store::Viewer ViewerOf(const Session& session, const config::Config& config) {
  return session.kind == SessionKind::kPrimary || session.kind == SessionKind::kSlotSource ||
                 (config.import_mode && session.import_source)
             ? store::Viewer::kPrimary
             : store::Viewer::kClient;
}

store::Touch TouchOf(const Session& session) { return session.no_touch ? store::Touch::kNo : store::Touch::kYes; }

// Apart from NotifyIn, which is then short enough to be inlined into every write.
[[gnu::noinline]] void SendEvent(CommandContext& ctx, int db, char event_class, std::string_view event,
                                 std::string_view key, Argv fields) {
  if (ctx.trial != nullptr) return ctx.trial->OnEvent(db, event_class, event, key, fields);
  if (!ctx.services.unit.repeats_effect()) ctx.services.pubsub.NotifyKeyspace(db, event_class, event, key, fields);
}

}  // namespace

[[gnu::flatten]] store::EntryRef CommandContext::Find(std::string_view key) {
  if (parallel != nullptr) [[unlikely]]
    return parallel->Find(*this, key, TouchOf(session));
  const store::EntryRef entry = db().Lookup(key, {TouchOf(session), ViewerOf(session, config)});
  ++(entry ? stats.keyspace_hits : stats.keyspace_misses);
  if (!entry) Notify('m', "keymiss", key);
  return entry;
}

store::EntryRef CommandContext::FindUntouched(std::string_view key) {
  if (parallel != nullptr) [[unlikely]]
    return parallel->Find(*this, key, store::Touch::kNo);
  const store::EntryRef entry = FindToInspect(key);
  if (!entry) Notify('m', "keymiss", key);
  return entry;
}

store::EntryRef CommandContext::FindToInspect(std::string_view key) {
  const store::EntryRef entry = db().Lookup(key, {store::Touch::kNo, ViewerOf(session, config)});
  ++(entry ? stats.keyspace_hits : stats.keyspace_misses);
  return entry;
}

[[gnu::flatten]] store::EntryRef CommandContext::FindForWrite(std::string_view key) {
  return db().Lookup(key, {TouchOf(session), ViewerOf(session, config)});
}

void CommandContext::PropagateIn(int db, std::span<const std::string_view> command) {
  propagation = Propagation::kOverridden;
  if (trial != nullptr) [[unlikely]]
    return trial->OnPropagate(db, command);
  if (IsPropagated(session)) services.unit.Propagate(db, command);
}

void CommandContext::PropagateToReplicas(std::span<const std::string_view> command) {
  propagation = Propagation::kOverridden;
  services.unit.Propagate(session.db, command, Audience::kReplicas);
}

bool CommandContext::ReplyIsLost() const {
  return session.link != nullptr ? session.link->OutputFull() : trial != nullptr && trial->ReplyIsLost();
}

bool CommandContext::TellsOfNewKeys() const {
  return (config.notify_keyspace_events & config::kNotifyNew) != 0;
}

void CommandContext::BlockOnKeys(const KeyWait& wait) {
  if (trial != nullptr) trial->OnBlock(wait);
  services.blocked_keys.Block(*this, wait);
}

void CommandContext::SignalKey(std::string_view key) {
  trial != nullptr ? trial->OnSignal(key) : services.blocked_keys.Signal(session.db, key);
}

void CommandContext::NotifyIn(int db, char event_class, std::string_view event, std::string_view key, Argv fields) {
  if (config.notify_keyspace_events != 0) [[unlikely]]
    SendEvent(*this, db, event_class, event, key, fields);
}

void CommandContext::NotifyFields(std::string_view event, std::string_view key, Argv words, size_t step) {
  if (config.notify_keyspace_events == 0) [[likely]]
    return;
  std::vector<std::string_view> fields;
  for (size_t i = 0; i < words.size(); i += step) fields.push_back(words[i]);
  NotifyIn(session.db, 'h', event, key, fields);
}

}  // namespace tessera
