#include "server/clients/watches.h"

#include <utility>

namespace tessera {
namespace {

// The key is in the session's list and in the table of watchers.
size_t BytesOfWatch(std::string_view key) { return 208 + 2 * key.size(); }

}  // namespace

Watches::State Watches::StateOf(int db, std::string_view key) const {
  const store::Database& database = keyspace_.db(db);
  const store::EntryRef entry = database.Peek(key);
  if (!entry) return State::kMissing;
  return database.IsExpired(entry) ? State::kExpired : State::kLive;
}

Watches::Watchers* Watches::Find(int db, std::string_view key) {
  const auto keys = watchers_.find(db);
  if (keys == watchers_.end()) return nullptr;
  const auto found = keys->second.find(key);
  return found == keys->second.end() ? nullptr : &found->second;
}

size_t Watches::watched_keys() const {
  size_t count = 0;
  for (const auto& [db, keys] : watchers_) count += keys.size();
  return count;
}

void Watches::Watch(Session& session, std::string_view key, int64_t) {
  Watchers& watchers = watchers_[session.db][std::string(key)];
  if (!watchers.try_emplace(&session, StateOf(session.db, key) == State::kExpired).second) return;
  Transaction& transaction = session.transaction;
  transaction.watched.push_back({session.db, std::string(key)});
  transaction.watched_bytes += sizeof(Transaction::WatchedKey) + transaction.watched.back().key.capacity();
  session.overhead.Add(BytesOfWatch(key));
}

void Watches::Unwatch(Session& session) {
  for (const auto& [db, key] : session.transaction.watched) {
    session.overhead.Subtract(BytesOfWatch(key));
    Watchers* const watchers = Find(db, key);
    if (watchers == nullptr) continue;
    watchers->erase(&session);
    if (!watchers->empty()) continue;
    NameTable<Watchers>& keys = watchers_.at(db);
    keys.erase(key);
    if (keys.empty()) watchers_.erase(db);
  }
  session.transaction.watched = std::vector<Transaction::WatchedKey>();
  session.transaction.watched_bytes = 0;
  session.transaction.watch_broken = false;
}

bool Watches::AnyExpired(Session& session, int64_t) const {
  if (session.transaction.watch_broken) return false;
  for (const auto& [db, key] : session.transaction.watched)
    if (StateOf(db, key) == State::kExpired && !watchers_.at(db).at(key).at(&session)) return true;
  return false;
}

void Watches::Replace(Watchers& watchers, bool existed, State after) {
  for (auto next = watchers.begin(); next != watchers.end();) {
    auto& [session, was_expired] = *next;
    if (after == State::kLive || (existed && !was_expired)) {
      session->transaction.watch_broken = true;
      next = watchers.erase(next);  // later changes do not matter to it
    } else {
      was_expired = after == State::kExpired;
      ++next;
    }
  }
}

void Watches::OnChange(int db, uint16_t, std::string_view key, store::ChangeKind kind) {
  using enum store::ChangeKind;
  if (watchers_.empty() || kind == kInternal || kind == kForm) return;
  const bool gone = kind == kDeleted || kind == kExpired || kind == kEvicted || kind == kMovedAway;
  if (Watchers* const watchers = Find(db, key)) Replace(*watchers, true, gone ? State::kMissing : State::kLive);
}

void Watches::RemoveKeys(int db, const std::function<bool(std::string_view key)>& removed) {
  const auto keys = watchers_.find(db);
  if (keys == watchers_.end()) return;
  for (auto& [key, watchers] : keys->second)
    if (removed(key) && StateOf(db, key) != State::kMissing) Replace(watchers, true, State::kMissing);
}

void Watches::OnFlush(int db) {
  RemoveKeys(db, [](std::string_view) { return true; });
}

void Watches::OnDropSlot(int db, uint16_t slot) {
  RemoveKeys(db, [this, slot](std::string_view key) { return keyspace_.Prepare(key).slot() == slot; });
}

void Watches::OnSwap(int first, int second) {
  for (const auto& [db, other] : {std::pair{first, second}, std::pair{second, first}}) {
    const auto keys = watchers_.find(db);
    if (keys == watchers_.end()) continue;
    // The swap is done: the value that was watched is in the other database now.
    for (auto& [key, watchers] : keys->second)
      Replace(watchers, StateOf(other, key) != State::kMissing, StateOf(db, key));
  }
}

}  // namespace tessera
