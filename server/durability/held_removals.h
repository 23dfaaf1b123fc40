// Keeps the expirations and evictions of an idle server out of an AOF that another server writes too. The other server
// may have renewed those keys, and the deletions would remove them at the next start.
//
// The deletions are logged before this server's next write, which may depend on them. Without one they are not needed,
// because the keys expire after the load. It has no I/O.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "server/records/stats.h"

namespace tessera {

class HeldRemovals {
 public:
  bool empty() const { return bytes_.empty(); }

  // Returns whether it has taken these commands of the stream.
  bool Hold(std::string_view commands, const Stats& stats) {
    const bool has_only_removed = stats.dirty == dirty_ && RemovalsOf(stats) != removals_;
    if (!has_only_removed || bytes_.size() > kBytesMax) return false;
    bytes_.append(commands);
    return true;
  }

  // Returns the commands that it has held.
  std::string Release(const Stats& stats) {
    dirty_ = stats.dirty;
    removals_ = RemovalsOf(stats);
    return std::exchange(bytes_, {});
  }

 private:
  // A server that only serves reads must not collect them for ever.
  static constexpr size_t kBytesMax = 16 << 20;

  static uint64_t RemovalsOf(const Stats& stats) {
    return stats.expired_keys + stats.expired_fields + stats.evicted_keys;
  }

  std::string bytes_;
  uint64_t dirty_ = 0, removals_ = 0;
};

}  // namespace tessera
