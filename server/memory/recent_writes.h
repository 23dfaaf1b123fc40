// Remembers the keys that were written last, so that eviction can spare them. A new key has the lowest LFU counter, and
// would often be evicted before its first read. Keys that share a hash with a recent one count as recent too.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "server/store/keyspace.h"

namespace tessera {

class RecentWrites final : private store::ChangeObserver {
 public:
  static constexpr uint32_t kWritesMax = 256;

  explicit RecentWrites(store::Keyspace& keyspace) : keyspace_(keyspace) { keyspace.AddObserver(this); }
  ~RecentWrites() override { keyspace_.RemoveObserver(this); }
  RecentWrites(const RecentWrites&) = delete;

  bool IsAmongLast(uint64_t writes, uint64_t hash) const {
    const uint32_t later_writes = last_number_ - numbers_[hash % numbers_.size()];
    return later_writes < writes && later_writes < kWritesMax;
  }

 private:
  size_t PlaceOf(std::string_view key) const { return keyspace_.Prepare(key).hash() % numbers_.size(); }

  void OnChange(int /*db*/, uint16_t /*slot*/, std::string_view key, store::ChangeKind kind) override {
    using enum store::ChangeKind;
    if (kind == kCreated || kind == kOverwritten || kind == kReplaced) numbers_[PlaceOf(key)] = ++last_number_;
  }

  store::Keyspace& keyspace_;
  uint32_t last_number_ = kWritesMax;
  std::array<uint32_t, 4096> numbers_ = {};  // of the last write, by the hash of its key
};

}  // namespace tessera
