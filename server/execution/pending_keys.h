// For each key, the stream position of its last change, as long as that change is not committed. Keys are known by a
// hash of their name alone, in any database. The table has a fixed size: a key that finds no room makes the other keys
// of its bucket look changed too. Their readers then wait for its commit, and fail if that fails. Loop thread.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>
#include <vector>

#include "server/execution/stream.h"
#include "server/store/hash.h"

namespace tessera {

class PendingKeys {
 public:
  void Add(std::string_view key, StreamPosition position, StreamPosition committed) {
    recent_.push_back({store::HashKey(key, 0), position});
    if (recent_.size() == kRecentMax) IndexRecent(committed);
  }
  void AddAll(StreamPosition position) { all_ = position; }

  // At or after the key's last change, unless that is committed.
  StreamPosition PositionOf(std::string_view key, StreamPosition committed) {
    IndexRecent(committed);
    const uint64_t hash = store::HashKey(key, 0);
    const Bucket& bucket = buckets_[hash % kBuckets];
    StreamPosition position = std::max(all_, bucket.overflow);
    for (const Entry& entry : bucket.entries)
      if (entry.hash == hash) position = std::max(position, entry.position);
    return position;
  }

 private:
  static constexpr size_t kBuckets = 2048, kRecentMax = 4096;
  struct Entry {
    uint64_t hash = 0;
    StreamPosition position = 0;
  };
  struct alignas(64) Bucket {
    std::array<Entry, 3> entries;
    StreamPosition overflow = 0;
  };

  void IndexRecent(StreamPosition committed) {
    for (const Entry& change : recent_)
      if (change.position > committed) Index(change, committed);
    recent_.clear();
  }
  // Entries at or below `committed` are free.
  void Index(const Entry& change, StreamPosition committed) {
    Bucket& bucket = buckets_[change.hash % kBuckets];
    const auto place = std::ranges::find_if(
        bucket.entries, [&](const Entry& entry) { return entry.hash == change.hash || entry.position <= committed; });
    if (place != bucket.entries.end())
      *place = change;
    else
      bucket.overflow = change.position;
  }

  // Changes that are not in the table yet. Without readers, most are committed before they would enter it.
  std::vector<Entry> recent_;
  std::vector<Bucket> buckets_ = std::vector<Bucket>(kBuckets);
  StreamPosition all_ = 0;
};

}  // namespace tessera
