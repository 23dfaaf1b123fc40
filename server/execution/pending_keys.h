// For each key, the stream position of its last change, as long as that change is not committed. Keys are known by a
// hash of their name alone, in any database. The table has a fixed size, and a map takes the keys that find no room.
// When the map is full too, such a key makes the other keys of its bucket look changed. Their readers then wait for its
// commit, and fail if that fails. Loop thread.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "cluster/base/hash_prefixes.h"
#include "server/execution/stream.h"
#include "server/store/hash.h"

namespace tessera {

class PendingKeys {
 public:
  explicit PendingKeys(const cluster::HashPrefixes& prefixes) : prefixes_(prefixes) {}

  void Add(std::string_view key, StreamPosition position, StreamPosition committed) {
    recent_.push_back({store::HashKey(key, 0), position});
    if (recent_.size() == kRecentMax) IndexRecent(committed);
  }
  void AddSlot(cluster::Slot slot, StreamPosition position) {
    slots_.resize(cluster::kSlotCount);
    slots_[slot] = latest_slot_ = position;
  }
  void AddAll(StreamPosition position) { all_ = position; }
  void OnCommitted(StreamPosition committed) {
    if (!overflow_.empty()) PruneOverflow(committed);
  }
  // About what the map has allocated.
  size_t overflow_bytes() const { return overflow_.size() * kOverflowEntryBytes; }

  // At or after the key's last change, unless that is committed.
  StreamPosition PositionOf(std::string_view key, StreamPosition committed) {
    IndexRecent(committed);
    return IndexedPositionOf(key, committed);
  }
  // Its two steps.
  void IndexRecent(StreamPosition committed) {
    for (const Entry& change : recent_)
      if (change.position > committed) Index(change, committed);
    recent_.clear();
  }
  StreamPosition IndexedPositionOf(std::string_view key, StreamPosition committed) const {
    const uint64_t hash = store::HashKey(key, 0);
    const Bucket& bucket = buckets_[hash % kBuckets];
    StreamPosition position = std::max(all_, bucket.any_key);
    if (latest_slot_ > committed) position = std::max(position, slots_[prefixes_.SlotOf(key)]);
    if (bucket.overflow > committed)
      if (const auto found = overflow_.find(hash); found != overflow_.end())
        position = std::max(position, found->second);
    for (const Entry& entry : bucket.entries)
      if (entry.hash == hash) position = std::max(position, entry.position);
    return position;
  }

 private:
  static constexpr size_t kBuckets = 2048, kRecentMax = 4096, kOverflowMax = 65'536, kOverflowEntryBytes = 48;
  using Overflow = std::unordered_map<uint64_t, StreamPosition>;  // by hash
  struct Entry {
    uint64_t hash = 0;
    StreamPosition position = 0;
  };
  struct alignas(64) Bucket {
    std::array<Entry, 3> entries;
    StreamPosition overflow = 0;  // of its latest key in `overflow_`
    StreamPosition any_key = 0;   // of its latest key that is in neither place
  };

  // Entries at or below `committed` are free.
  void Index(const Entry& change, StreamPosition committed) {
    Bucket& bucket = buckets_[change.hash % kBuckets];
    const auto place = std::ranges::find_if(
        bucket.entries, [&](const Entry& entry) { return entry.hash == change.hash || entry.position <= committed; });
    if (place != bucket.entries.end())
      *place = change;
    else if (overflow_.size() < kOverflowMax)
      overflow_[change.hash] = bucket.overflow = latest_overflow_ = change.position;
    else
      bucket.any_key = change.position;
  }
  // A scan happens only when the map has doubled, so it costs a constant per key. A full map takes no more keys, and is
  // emptied when its latest key is committed.
  void PruneOverflow(StreamPosition committed) {
    if (latest_overflow_ <= committed)
      overflow_ = Overflow();
    else if (overflow_.size() >= prune_at_)
      std::erase_if(overflow_, [committed](const auto& entry) { return entry.second <= committed; });
    else
      return;
    prune_at_ = std::max(kRecentMax, 2 * overflow_.size());
  }

  // Changes that are not in the table yet. Without readers, most are committed before they would enter it.
  std::vector<Entry> recent_;
  std::vector<Bucket> buckets_ = std::vector<Bucket>(kBuckets);
  Overflow overflow_;
  size_t prune_at_ = kRecentMax;
  std::vector<StreamPosition> slots_;  // empty until a whole slot has changed
  StreamPosition latest_overflow_ = 0, latest_slot_ = 0, all_ = 0;
  const cluster::HashPrefixes& prefixes_;
};

}  // namespace tessera
