#include "server/execution/footprint.h"

#include <algorithm>

#include "protocol/number.h"
#include "server/rows/command_table.h"

namespace tessera {

const Footprint& FootprintFinder::Of(const Session& session, const CommandRow& row, Argv argv) {
  Clear();
  const bool executes_transaction = session.transaction.open && row.has(kEndsTransaction);
  footprint_.is_only_queued = session.transaction.open && !executes_transaction;
  if (executes_transaction) AddTransaction(session);
  AddCommand(session.db, row, argv);
  const bool cannot_start_again =
      (executes_transaction && !session.spans_slots) || session.script_debugging != ScriptDebugging::kOff;
  if (session.awaits_all_locks || cannot_start_again) footprint_.script_for_all_locks = footprint_.script;
  return footprint_;
}

void FootprintFinder::Clear() {
  constexpr size_t kKeysKeptMax = 1024;
  if (footprint_.keys.capacity() > kKeysKeptMax) {
    footprint_.keys = std::vector<Footprint::Key>();
    positions_ = std::vector<KeyPosition>();
  }
  footprint_.keys.clear();
  footprint_ = {.keys = std::move(footprint_.keys)};
}

void FootprintFinder::AddTransaction(const Session& session) {
  int db = session.db;
  std::vector<std::string_view> argv;
  for (const QueuedCommand& command : session.transaction.commands) {
    argv.assign(command.argv.begin(), command.argv.end());
    AddCommand(db, *command.row, argv);
    if (!command.row->selects_database()) continue;
    const int64_t selected = protocol::ParseInt64(argv[1]).value_or(-1);
    if (selected >= 0 && selected < keyspace_.database_count()) db = static_cast<int>(selected);
  }
  for (const Transaction::WatchedKey& watched : session.transaction.watched)
    footprint_.keys.push_back(
        {Footprint::Key::Kind::kWatched, watched.db, watched.key, keyspace_.Prepare(watched.key).slot()});
}

void FootprintFinder::AddCommand(int db, const CommandRow& row, Argv argv) {
  const KeyAccess access = row.can_write() ? KeyAccess::kWrite : KeyAccess::kRead;
  if (row.has(kAssignsSlot)) footprint_.assigned_slot = protocol::ParseUint64(argv[2]).value_or(0) % store::kSlotCount;
  if (row.keys.empty()) {
    const bool reads_snapshot = row.uses_all_keys() && !row.is_forwarded_as(Forwarding::kScan);
    if (row.has(kWrite) || reads_snapshot) footprint_.all_keys = std::max(footprint_.all_keys, access);
    return;
  }
  FindRoutedKeys(row, argv, positions_);
  if (row.is_script()) footprint_.script = std::max(footprint_.script, access);
  for (const KeyPosition& position : positions_) {
    const std::string_view name = argv[static_cast<size_t>(position.index)];
    const uint16_t flags = position.flags != 0 ? position.flags : row.keys[0].flags;  // counted keys have none
    footprint_.keys.push_back(
        {.kind = row.has(kPubsub) ? Footprint::Key::Kind::kShardChannel : Footprint::Key::Kind::kData,
         .db = db,
         .name = name,
         .slot = keyspace_.Prepare(name).slot(),
         .access = access,
         .may_lose_elements = row.has(kWrite) && (flags & kKeyDelete) != 0});
  }
}

}  // namespace tessera
