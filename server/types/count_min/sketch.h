// A count-min sketch (Cormode and Muthukrishnan, 2005) with Redis's hash function and format.
//
// Each row counts an item in one column. Other items can only add to that counter, so the smallest of an item's
// counters is the best estimate. The payload is: unsigned width, depth and total, and a string of the counters by row.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string_view>

#include "server/types/count_min/type.h"
#include "server/types/typed_value.h"

namespace tessera::count_min {

class Sketch final : public TypedValue<Sketch, kType> {
 public:
  // Null if the counters would exceed `bytes_max`, or a size is 0.
  static std::unique_ptr<Sketch> Create(uint64_t width, uint64_t depth, uint64_t bytes_max);
  static std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version);

  uint32_t Count(std::string_view item) const;
  // Returns the new estimate. Counters stop at UINT32_MAX.
  uint32_t Add(std::string_view item, uint64_t increment);

  struct Weighted {
    const Sketch* sketch;
    int64_t weight;
  };
  // The weighted sum of sketches of one size. Null if a counter would be out of range.
  static std::unique_ptr<Sketch> Sum(std::span<const Weighted> sources);

  uint64_t width() const { return width_; }
  uint64_t depth() const { return depth_; }

  // The sum of all increments.
  uint64_t size() const override { return total_; }
  size_t MemoryBytes() const override { return sizeof(*this) + counters_.MemoryBytes(); }
  size_t FreeEffort() const override { return counters_.FreeEffort(); }
  SaveSteps Save() const override;

 private:
  void RelocateParts(store::Relocator& relocator) override { counters_.Relocate(relocator); }
  uint64_t CounterOf(std::string_view item, uint64_t row) const;

  uint64_t width_ = 0, depth_ = 0, total_ = 0;
  store::PagedBytes counters_;
};

}  // namespace tessera::count_min
