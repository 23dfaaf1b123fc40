// A count-min sketch (Cormode and Muthukrishnan, 2005) with Redis's hash function and format.
//
// Each row counts an item in one column. Other items can only add to that counter, so the smallest of an item's
// counters is the best estimate. The payload is: unsigned width, depth and total, and a string of the counters by row.
// Version 1 has the bytes of a counter after the total. It is written only if they are not 4.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>

#include "server/types/count_min/type.h"
#include "server/types/typed_value.h"

namespace tessera::count_min {

inline constexpr uint64_t kDefaultCellSize = 4;
constexpr bool IsCellSize(uint64_t bytes) { return bytes == 1 || bytes == 2 || bytes == 4 || bytes == 8; }

inline constexpr store::Feature kCellSizesAndDecrements = {.capability = "tessera-count-min-2",
                                                           .name = "count-min sketches with CELL_SIZE or decrements",
                                                           .servers = "Redis 8.12 or Tessera",
                                                           .needs_redis_module = true};

class Sketch final : public TypedValue<Sketch, kType> {
 public:
  // Null if the counters would exceed `bytes_max`, or a size is 0.
  static std::unique_ptr<Sketch> Create(uint64_t width, uint64_t depth, uint64_t bytes_max,
                                        uint64_t cell_size = kDefaultCellSize);
  static std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version);

  uint64_t Count(std::string_view item) const;
  // Returns the new estimate. Counters stop at count_max().
  uint64_t Add(std::string_view item, uint64_t increment);
  // Returns the new estimate. Changes nothing if a counter or the total would be out of range.
  std::optional<uint64_t> AddExactly(std::string_view item, int64_t increment);

  struct Weighted {
    const Sketch* sketch;
    int64_t weight;
  };
  // The weighted sum of sketches of one size. Null if a counter would be out of range.
  static std::unique_ptr<Sketch> Sum(std::span<const Weighted> sources);

  uint64_t width() const { return width_; }
  uint64_t depth() const { return depth_; }
  uint64_t cell_size() const { return cell_size_; }
  uint64_t count_max() const { return cell_size_ == 8 ? INT64_MAX : (uint64_t{1} << 8 * cell_size_) - 1; }

  // The sum of all increments.
  uint64_t size() const override { return total_; }
  size_t MemoryBytes() const override { return sizeof(*this) + counters_.MemoryBytes(); }
  size_t FreeEffort() const override { return counters_.FreeEffort(); }
  SaveSteps Save() const override;
  int encoding_version() const override { return cell_size_ == kDefaultCellSize ? 0 : 1; }
  const store::Feature* feature() const override {
    return decremented_ || cell_size_ != kDefaultCellSize ? &kCellSizesAndDecrements : &kType.feature;
  }

 private:
  void RelocateParts(store::Relocator& relocator) override { counters_.Relocate(relocator); }
  uint64_t CounterOf(std::string_view item, uint64_t row) const;
  uint64_t Get(uint64_t counter) const;
  void Set(uint64_t counter, uint64_t count);
  template <typename Cell>
  bool SetToSum(std::span<const Weighted> sources);

  uint64_t width_ = 0, depth_ = 0, total_ = 0;
  uint8_t cell_size_ = kDefaultCellSize;
  bool decremented_ = false;  // a Redis before 8.12 would refuse that command
  store::PagedBytes counters_;
};

}  // namespace tessera::count_min
