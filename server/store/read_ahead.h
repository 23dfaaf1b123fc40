// Starts the reads of values on disk before they are used, so that they share one wait. Work that finds a value
// missing makes one of these, and adds the values that it will use next. The results outlive it (ValueDisk::ReadAhead).
// Loop thread.
#pragma once

#include <cstddef>

#include "server/store/compressed_values.h"

namespace tessera::store {

class ReadAhead {
 public:
  static constexpr size_t kItemsMax = 512, kBytesMax = 2 << 20;

  // Whether a use of the value would wait for the disk. Its read has then been requested. `entry` may be null.
  static bool Misses(EntryRef entry) { return entry && entry.is_on_disk() && !DiskValue::ReadAhead(entry); }

  // Every item counts, even a null one, so that the search for cold values stays short.
  void Add(EntryRef entry) {
    ++items_;
    if (!entry || !entry.is_on_disk()) return;
    bytes_ += CompressedValues::OriginalBytesOf(entry);
    DiskValue::ReadAhead(entry);
  }
  bool is_full() const { return items_ >= kItemsMax || bytes_ >= kBytesMax; }

 private:
  size_t items_ = 0, bytes_ = 0;
};

// Call this before each use of a value in a sequence. `next` is the item of that value.
template <typename Iterator, typename KeyOf>
void ReadKeysAhead(const Keyspace& keyspace, int db, Iterator next, const Iterator& end, const KeyOf& key_of) {
  const auto entry = [&] { return keyspace.db(db).Peek(std::string_view(key_of(*next))); };
  if (keyspace.compressed_values() == nullptr || next == end || !ReadAhead::Misses(entry())) return;
  for (ReadAhead ahead; next != end && !ahead.is_full(); ++next) ahead.Add(entry());
}

}  // namespace tessera::store
