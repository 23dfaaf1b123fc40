#include "server/execution/footprint.h"

#include <algorithm>
#include <cassert>

#include "protocol/number.h"
#include "server/execution/server_state.h"
#include "server/execution/services.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

// The memory for more keys is not reused. A full cache would evict keys to make room for it.
constexpr size_t kKeysKeptMax = 1024;

bool CombinesKeys(const CommandRow& row) {
  const Needs needs = row.across.needs;
  const bool pops_from_one_key =
      needs == Needs::kFirstElement || needs == Needs::kLastElement || needs == Needs::kPoppedElements;
  const bool has_one_key =
      row.keys.size() == 1 && row.keys[0].find == KeySpec::Find::kRange && row.keys[0].last_key == 0;
  return row.can_write() && !has_one_key && !row.is_script() && !pops_from_one_key && row.across.splitting.step == 0;
}

bool ReplacesDatabases(const CommandRow& row) {
  return row.has(kWrite) && row.keys.empty() &&
         (row.is_forwarded_as(Forwarding::kFlush) || row.databases != NamedDatabases::kNone);
}

}  // namespace

bool ChangesKeys(const CommandRow& row, std::span<const std::string_view> argv) {
  if (row.keys.empty()) return ReplacesDatabases(row);
  if (row.is_script()) return row.can_write();
  const bool may_lack_destination = row.has(kMovableKeys) && row.keys.size() > 2;
  return row.has(kWrite) && (!may_lack_destination || std::ranges::distance(RequestKeys(row, argv)) > 1);
}

std::optional<KeyPattern> KeyPattern::Of(int db, std::string_view text) {
  const size_t star = text.find('*');
  if (star == std::string_view::npos) return std::nullopt;
  const size_t arrow = text.find("->", star + 1);
  const bool names_field = arrow != std::string_view::npos && arrow + 2 < text.size();
  return KeyPattern{db, text.substr(0, star), text.substr(star + 1, names_field ? arrow - star - 1 : SIZE_MAX)};
}

RequestFlags FindFlags(const Services& services, const Transaction* transaction, const CommandRow& row,
                       std::span<const std::string_view> argv) {
  RequestFlags flags;
  flags.Add(row, row.find_flags(services, argv));
  flags.is_transaction = transaction != nullptr && transaction->open && row.has(kEndsTransaction);
  if (!flags.is_transaction) return flags;
  for (const auto& [queued, words] : transaction->commands) {
    const FlagsFinder find = queued->find_flags;
    flags.Add(*queued, find != nullptr ? find(services, std::vector<std::string_view>(words.begin(), words.end()))
                                       : queued->flags);
    flags.selects_other_database |= queued->selects_database() && words[1] != "0";
  }
  return flags;
}

const Footprint& FootprintBuilder::Of(const Session& session, const CommandRow& row, Argv argv) {
  const Transaction& transaction = session.transaction;
  const bool is_exec = transaction.open && row.has(kEndsTransaction);
  Begin().is_only_queued = transaction.open && !is_exec;
  // A cluster takes a while to count its databases, and most requests name none.
  const bool names_database = transaction.names_database || row.databases != NamedDatabases::kNone;
  const int databases = names_database ? services_.server_state.DatabaseCountFor(session) : 1;
  int db = session.db;
  if (footprint_.is_only_queued && transaction.names_database)
    db = FollowSelect(transaction.commands, db, databases, [](const QueuedCommand&, int) {});
  AddCommand(db, databases, row, argv, /*has_followers=*/false);
  if (is_exec) {
    std::vector<std::string_view> words;
    FollowSelect(transaction.commands, db, databases, [&](const QueuedCommand& command, int selected) {
      words.assign(command.argv.begin(), command.argv.end());
      AddCommand(selected, databases, *command.row, words, &command != &transaction.commands.back());
    });
    AddWatchedKeys(transaction);
  }
  const bool cannot_start_again =
      (is_exec && !session.spans_slots) || session.script_debugging != ScriptDebugging::kOff;
  if (session.awaits_all_locks || cannot_start_again) footprint_.script_for_all_locks = footprint_.script;
  return footprint_;
}

Footprint& FootprintBuilder::Begin() {
  if (footprint_.keys.capacity() > kKeysKeptMax) footprint_.keys = std::vector<Footprint::Key>();
  footprint_.keys.clear();
  return footprint_ = {.keys = std::move(footprint_.keys)};
}

void FootprintBuilder::AddCommand(int db, int databases, const CommandRow& row, Argv argv, bool has_followers) {
  const RequestFlags flags = FlagsOf(services_, nullptr, row, argv);
  footprint_.flags.Add(row, flags.of_any);
  footprint_.may_change_keys |= flags.may_propagate && !row.has(kReadOnly);
  const KeyAccess access = row.can_write() ? KeyAccess::kWrite : KeyAccess::kRead;
  const bool changes_keys = ChangesKeys(row, argv);
  footprint_.changes_data |= changes_keys;
  footprint_.replaces_databases |= ReplacesDatabases(row);
  if (row.has(kAssignsSlot))
    footprint_.assigned_slot = protocol::ParseUint64(argv[2]).value_or(0) % cluster::kSlotCount;
  if (row.keys.empty()) {
    const bool reads_snapshot = row.uses_all_keys() && !row.is_forwarded_as(Forwarding::kScan);
    if (!row.has(kWrite) && !reads_snapshot) return;
    const bool has_one_database = (!row.has(kWrite) || row.is_forwarded_as(Forwarding::kFlush)) &&
                                  row.databases == NamedDatabases::kNone &&
                                  (footprint_.all_keys == KeyAccess::kNone || footprint_.only_database == db);
    footprint_.only_database = has_one_database ? std::optional(db) : std::nullopt;
    footprint_.all_keys = std::max(footprint_.all_keys, access);
    return;
  }
  if (row.is_script()) footprint_.script = std::max(footprint_.script, access);
  footprint_.combines_keys |= CombinesKeys(row);
  for (const size_t index : SortPatternArguments(row, argv))
    if (const auto pattern = KeyPattern::Of(db, argv[index])) footprint_.patterns.push_back(*pattern);
  keys_.Find(row, argv, db, databases);
  // XREADGROUP declares that it only reads its keys, so a source is only trusted beside a destination.
  const auto is_source = [](const RequestKey& named) { return (named.flags & kKeyRO) != 0; };
  const bool has_destination = !std::ranges::all_of(keys_, is_source);
  for (const RequestKey& named : keys_) {
    Footprint::Key& key = AddKey(named.db, named.name);
    if (row.has(kPubsub)) key.kind = Footprint::Key::Kind::kShardChannel;
    key.access = access;
    key.reads_value = ReadsValue(row, named.flags, has_followers);
    key.may_lose_elements = row.has(kWrite) && ((named.flags != 0 ? named.flags : row.keys[0].flags) & kKeyDelete) != 0;
    key.is_in_other_database = named.db != db;
    key.is_changed = changes_keys && !(has_destination && is_source(named));
  }
  if (argv.size() > kKeysKeptMax) keys_ = {};
}

Footprint::Key& FootprintBuilder::AddKey(int db, std::string_view name) {
  assert(db >= 0);
  const cluster::Slot slot = services_.in_cluster() ? services_.keyspace.SlotOf(name) : 0;
  return footprint_.keys.emplace_back(Footprint::Key{name, db, slot});
}

void FootprintBuilder::AddWatchedKeys(const Transaction& transaction) {
  for (const auto& [db, key] : transaction.watched) AddKey(db, key).kind = Footprint::Key::Kind::kWatched;
}

}  // namespace tessera
