#include "server/durability/deferred_removals.h"

#include <ranges>
#include <utility>

#include "server/rows/request_keys.h"
#include "server/store/compressed_values.h"
#include "server/store/hash_object.h"
#include "server/store/set_object.h"

namespace tessera {
namespace {

int64_t ExpiryOfElement(store::EntryRef entry, std::string_view element) {
  if (!store::ReadFromDisk(entry).empty()) return store::kNoExpiry;
  if (entry.type() == store::Type::kHash) return static_cast<const store::Hash*>(entry.object())->ExpiryOf(element);
  if (entry.type() == store::Type::kSet) return static_cast<const store::Set*>(entry.object())->ExpiryOf(element);
  return store::kNoExpiry;
}

}  // namespace

DeferredRemovals::Replay DeferredRemovals::BeforeCommand(const persistence::AofAuthor& author, const CommandRow& row,
                                                         Argv argv, int db) {
  // Each command is judged by the data before it, so none may wait in a transaction.
  if (row.has(kTransactionControl)) return {.skips_command = true};
  const bool removes_key = (row.name == "del" || row.name == "unlink") && argv.size() == 2;
  if (author.idle_ms && (removes_key || row.name == "hdel" || row.name == "srem"))
    return {.before = Split(author, argv, db), .skips_command = true};
  Replay replay;
  // Afterwards, their names could be those of other keys.
  if (row.swaps_databases()) replay.before.append_range(std::exchange(deferred_, {}) | std::views::values);
  if (deferred_.empty()) return replay;
  for (const RequestKey& key : RequestKeys(row, argv, db, keyspace_.database_count())) {
    const auto [first, last] = deferred_.equal_range({author.id, key.db, std::string(key.name)});
    replay.before.append_range(std::ranges::subrange(first, last) | std::views::values);
    deferred_.erase(first, last);
  }
  return replay;
}

std::vector<DeferredRemovals::Removal> DeferredRemovals::Split(const persistence::AofAuthor& author, Argv argv,
                                                               int db) {
  const store::EntryRef entry = keyspace_.db(db).Peek(argv[1]);
  if (!entry) return {};
  const auto is_due = [&](int64_t expiry_ms) { return expiry_ms != store::kNoExpiry && expiry_ms < author.idle_ms; };
  Removal due = {db, {std::string(argv[0]), std::string(argv[1])}}, renewed = due;
  const bool is_key = argv.size() == 2;
  const bool is_key_due = is_key && entry.has_expiry() && is_due(entry.expiry_ms());
  for (const std::string_view element : argv.subspan(2))
    (is_due(ExpiryOfElement(entry, element)) ? due : renewed).command.emplace_back(element);
  if (is_key ? !is_key_due : renewed.command.size() > 2)
    deferred_.emplace(std::tuple(author.id, db, std::string(argv[1])), std::move(renewed));
  if (is_key_due || due.command.size() > 2) return {due};
  return {};
}

}  // namespace tessera
