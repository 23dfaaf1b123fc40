// Keeps the indexes in step with the keys of database 0.
//
// An observer must not rely on the keyspace in the middle of a change. So a write only notes its key. The notes are
// indexed before the next query, and at the latest in the same loop iteration. Changes that come in bulk
// are worked off in slices, and queries wait for them: the keys of a dropped slot, and documents that have expired.
#pragma once

#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "server/search/indexes/live_index.h"
#include "server/store/keyspace.h"

namespace tessera::search {

class Indexer final : private store::ChangeObserver {
 public:
  // `flushed` is called when database 0 is flushed, and `swapped` when another database has taken its place.
  Indexer(store::Keyspace& keyspace, const Indexes& indexes, std::function<void()> flushed,
          std::function<void()> swapped);
  ~Indexer() override { Observe(false); }

  // A node without indexes does not observe its keyspace. Not to be called from within an observer.
  void Observe(bool on);
  // Indexes the noted keys. Then works for about a millisecond on changes in bulk, and on freeing removed documents.
  // Returns true if more of that may remain.
  bool CatchUp();
  bool has_noted_keys() const { return !noted_.empty() || !dropped_keys_.empty(); }
  // Whether `live` agrees with the keys. Call it after CatchUp.
  bool IsCurrent(const LiveIndex& live) const;

  // Begins to scan all keys for `live`.
  static void StartBackfill(LiveIndex& live);
  // Scans for about a millisecond. Returns true if keys remain.
  bool Backfill(LiveIndex& live);

 private:
  struct NotedKey {
    std::string key;
    bool value_changed;  // otherwise only its existence and its expiry need a look
  };

  void OnChange(int db, uint16_t slot, std::string_view key, store::ChangeKind kind) override;
  void OnFlush(int db) override;
  void OnDropSlot(int db, uint16_t slot) override;
  void OnSwap(int first, int second) override;
  void Update(LiveIndex& live, std::string_view key, bool value_changed);
  void UpdateEverywhere(std::string_view key, bool value_changed);

  store::Keyspace& keyspace_;
  const Indexes& indexes_;
  std::function<void()> flushed_, swapped_;
  bool observing_ = false;
  std::vector<NotedKey> noted_;
  std::deque<std::string> dropped_keys_;
};

}  // namespace tessera::search
