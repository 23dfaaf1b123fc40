// Estimates the most memory that each node of a target needs while it replays a history. That can be far more than the
// final data needs. The history runs on a server inside the tool. Whenever that server gets too large, it goes on with
// half of its keys, chosen by their hashes, and each of those counts twice.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "server/tools/arguments.h"
#include "server/tools/feed/command_keys.h"
#include "server/tools/restore/footprint.h"

namespace tessera::tools {

struct LocalServer;

class MemoryForecast {
 public:
  // `owned` has the slots of each node. Only the keys within the filter count.
  MemoryForecast(cluster::HashPrefixes source_prefixes, cluster::HashPrefixes target_prefixes,
                 const std::vector<SlotSet>& owned, const KeyFilter& filter, int databases);
  ~MemoryForecast();

  const cluster::HashPrefixes& source_prefixes() const { return source_prefixes_; }
  void Add(const Batch& batch);
  struct Peaks {
    Footprint of_all, of_unmovable;  // the moments with the most bytes, and with the most that cannot move to a disk
  };
  // For each node.
  std::vector<Peaks> FindPeaks();
  void TryCompression(CompressionTrial& trial) const;

 private:
  void Run(const Change& change);
  bool IsSampled(std::string_view key) const;
  // Adds the key's present size to the sums, or subtracts it if `sign` is -1.
  void Count(int db, std::string_view key, int64_t sign);
  void EraseIf(const std::function<bool(int db, std::string_view key)>& is_erased);

  const cluster::HashPrefixes source_prefixes_, target_prefixes_;
  const KeyFilter& filter_;
  const std::unique_ptr<LocalServer> server_;
  CommandKeys command_;
  std::vector<size_t> owners_ = std::vector<size_t>(cluster::kSlotCount);
  std::vector<Footprint> sampled_;  // of each node's sampled keys
  std::vector<Peaks> peaks_;
  int64_t sample_bytes_ = 0;  // also outside the filter
  uint64_t weight_ = 1;       // a sampled key stands for this many
};

}  // namespace tessera::tools
