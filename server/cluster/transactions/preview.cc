#include "server/cluster/transactions/preview.h"

#include "protocol/raw_reply.h"
#include "server/execution/dispatcher.h"
#include "server/store/compressed_values.h"

namespace tessera::transactions {

std::string Preview::Run(const Session& client, std::string_view items, size_t limit) {
  DetachedSession detached(client);
  Session& session = detached.session;
  const Scope scope(*this, session, services_.keyspace.now_ms());
  has_failed_ = false;
  std::string result;
  const bool is_complete = ForEachItem(items, keyspace_.database_count(), [&](Item item, int db, Argv argv) {
    session.db = db;
    if (item == Item::kSettings) session.reply.set_version(argv.back() == "3" ? 3 : 2);
    if (item == Item::kFetch) {
      Clone(db, argv[0]);
      CommandContext ctx = ContextOf(session, session.reply, *client.last_command, argv);
      return AppendCopy(ctx, argv[0], Excerpt::Parse(argv), limit, result);
    }
    if (item != Item::kEffect && item != Item::kRun) return true;
    const CommandRow* row = ExecutableRow(services_.commands.FindInLog(argv), argv.size());
    if (row == nullptr || row->group == Group::kScripting) return false;
    if (row->keys.empty() || row->has(kPubsub)) return item == Item::kEffect;
    CloneKeysOf(db, *row, argv);
    if (item == Item::kEffect) return Repeat(db, argv);
    result = RunCommand(session, *row, argv);
    return !detached.OutputFull();
  });
  cloned_.clear();
  return is_complete && !has_failed_ ? result : "";
}

std::string Preview::RunCommand(Session& session, const CommandRow& row, Argv argv) {
  outcome_ = {};
  CommandContext ctx = ContextOf(session, session.reply, row, argv);
  Execute(ctx);
  std::string result;
  if (!session.link->OutputFull()) protocol::MoveOutput(session.out, session.out.size(), result);
  for (const auto& [db, words] : outcome_.propagated)
    AppendItem(result, Item::kEffect, db, std::vector<std::string_view>(words.begin(), words.end()));
  for (const auto& [slot, event] : outcome_.events) result += event;
  return result;
}

void Preview::CloneKeysOf(int db, const CommandRow& row, Argv argv) {
  ForEachKey(row, argv, db, keyspace_.database_count(), [&](int key_db, size_t index) { Clone(key_db, argv[index]); });
}

void Preview::Clone(int db, std::string_view key) {
  if (!cloned_.insert({db, std::string(key)}).second) return;
  const store::ExpansionScope scope(services_.keyspace);
  const store::EntryRef entry = services_.keyspace.db(db).Lookup(key, {.touch = store::Touch::kNo});
  if (!entry) return;
  const store::Expiry expiry = entry.has_expiry() ? store::Expiry::AtMs(entry.expiry_ms()) : store::Expiry::None();
  store::IntScratch scratch;
  has_failed_ |= entry.object() != nullptr ? !keyspace_.db(db).SetObject(key, entry.object()->Clone(), expiry)
                                           : !keyspace_.db(db).SetString(key, entry.AsString(scratch), expiry);
}

}  // namespace tessera::transactions
