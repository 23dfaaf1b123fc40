// How much data fits on a node. The node, the plan, restore and copy all use this estimate, and the status and the
// alerts read its result from INFO.
#pragma once

#include <algorithm>
#include <cstdint>

namespace tessera {

struct DataSize {
  uint64_t total() const { return staying_bytes + movable_bytes; }

  uint64_t staying_bytes = 0;  // keys, indexes, and values that cannot move to the disk
  uint64_t movable_bytes = 0;  // wherever they are now
};

struct Capacity {
  // A cache evicts keys before they take this part of its memory from the values.
  static uint64_t HotBytesOf(uint64_t maxmemory) { return maxmemory / 8; }

  uint64_t MemoryFor(const DataSize& data) const {
    const uint64_t beyond_disk = data.movable_bytes - std::min(data.movable_bytes, disk_bytes);
    return data.staying_bytes + std::max(beyond_disk, std::min(data.movable_bytes, hot_bytes));
  }

  // The size to which data of this kind can grow. The disk helps only until the rest fills the memory.
  uint64_t LimitFor(const DataSize& data) const {
    const uint64_t for_staying = memory_bytes - std::min(memory_bytes, hot_bytes);
    if (data.staying_bytes <= for_staying / 2) return memory_bytes + disk_bytes;  // too little for an estimate
    const double growth = static_cast<double>(for_staying) / static_cast<double>(data.staying_bytes);
    return std::clamp(static_cast<uint64_t>(static_cast<double>(data.total()) * growth), memory_bytes,
                      memory_bytes + disk_bytes);
  }

  uint64_t memory_bytes = 0;  // without that of the empty node
  uint64_t disk_bytes = 0;
  uint64_t hot_bytes = 0;
};

struct DatasetFill {
  // The sizes are estimates, and a full cache is always near its capacity.
  bool is_overfull() const { return capacity_bytes != 0 && bytes > capacity_bytes + capacity_bytes / 10; }
  bool is_nearly_full() const { return capacity_bytes != 0 && bytes > capacity_bytes - capacity_bytes / 10; }

  uint64_t bytes = 0;           // in memory and on disk
  uint64_t capacity_bytes = 0;  // 0: no limit
};

}  // namespace tessera
