// How much memory some keys need on a node, which may compress values or move them to its disk.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/store/entry.h"
#include "server/tools/deployment/primaries.h"

namespace tessera::tools {

struct Footprint {
  // `object` is null for a string. The value takes `allocated_bytes`, and the rest of the key `entry_bytes`.
  static Footprint OfKey(const store::Object* object, uint64_t value_bytes, uint64_t allocated_bytes,
                         uint64_t entry_bytes);
  void Add(const Footprint& other, int64_t times = 1);
  // Compression leaves `compressed_share` of the compressible bytes.
  uint64_t InMemoryOf(const Primary& node, double compressed_share) const;

  int64_t bytes = 0;
  int64_t movable = 0, compressible = 0;  // parts of `bytes`
};

// Estimates the share of their memory that compressed values keep.
class CompressionTrial {
 public:
  void Add(const store::Object* object, std::string_view string, int64_t compressible_bytes);
  double share() const;

 private:
  std::string pending_, flat_;
  uint64_t compressed_bytes_ = 0;
  int64_t original_bytes_ = 0;
};

struct MemoryLimit {
  // "its maxmemory is 8 MB", for example.
  std::string text;
  uint64_t bytes = 0;  // 0: none
};
MemoryLimit MemoryLimitOf(const Primary& node);
bool HasMemoryLimit(const Primaries& target);
// Adds the memory of the empty node, and a margin.
uint64_t MemoryNeededFor(uint64_t data_bytes, const Primary& node);

}  // namespace tessera::tools
