// A scalable Bloom filter (Almeida et al., 2007) with Redis's sizes and hash functions.
//
// Items go into the last layer. When it is full, a larger layer with half the error rate is added. The first layer has
// half the requested rate, so the rates of all layers add up to less than that.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "server/store/paged_bytes.h"

namespace tessera::bloom {

// A longer bitmap would not load from an RDB file.
inline constexpr uint64_t kBitmapBytesMax = uint64_t{4} << 30;
inline constexpr uint64_t kExpansionMax = 32768;

struct Layer {
  uint64_t capacity = 0, items = 0;
  double error_rate = 0, bits_per_item = 0;
  uint64_t hashes = 0;
  uint64_t bits = 0;
  uint64_t log2_bits = 0;  // not zero if the size is a power of two, as in old versions of Redis
  store::PagedBytes bitmap;
};

struct Filter {
  // As Redis stores them.
  enum Flag : uint32_t { kNotRounded = 1, kHash64 = 4, kNonScaling = 8 };

  // Nothing if the first layer would exceed `bytes_max`.
  static std::optional<Filter> Create(uint64_t capacity, double error_rate, uint64_t expansion, bool scaling,
                                      uint64_t bytes_max);

  bool Contains(std::string_view item) const;
  enum class Added : uint8_t { kYes, kPresent, kFull, kTooLarge };
  // `bytes_max` limits a new layer.
  Added Add(std::string_view item, uint64_t bytes_max);

  bool scaling() const { return (flags & kNonScaling) == 0; }
  uint64_t capacity() const;
  uint64_t bitmap_bytes() const;
  // Whether a filter that was read from outside is safe to use.
  bool IsValid() const;

  uint64_t items = 0;
  uint64_t flags = kNotRounded | kHash64;
  uint64_t expansion = 2;
  std::vector<Layer> layers;
};

}  // namespace tessera::bloom
