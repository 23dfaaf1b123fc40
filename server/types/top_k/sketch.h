// The k most frequent items by HeavyKeeper (Gong et al., 2018), with Redis's hash functions and format.
//
// Each row counts an item in one cell, which belongs to one fingerprint. Another item lowers the count with a
// probability of decay^count, and takes the cell when the count reaches zero. A min-heap holds the top items.
//
//   payload   unsigned k, width and depth, double decay, string of cells, string of the heap, k strings: item and NUL
//   cell      u32 fingerprint, u32 count
//   heap      k times: u32 fingerprint, u32 length, 8 bytes that Redis ignores, u32 count, 4 bytes of padding
//
// The ignored bytes of the first entry hold the state of the random generator, so that a replica draws the same
// numbers.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/base/copy_on_write.h"
#include "server/types/top_k/type.h"
#include "server/types/typed_value.h"

namespace tessera::top_k {

struct Shape {
  uint64_t k = 0, width = 8, depth = 7;
  double decay = 0.9;
};

struct TopItem {
  // A new heap is full of entries that hold no item.
  bool used() const { return count > 0 || !name.empty(); }

  std::string name;
  uint32_t fingerprint = 0, count = 0;
};

class Sketch final : public TypedValue<Sketch, kType> {
 public:
  // Null if the shape is not valid or would exceed `bytes_max`.
  static std::unique_ptr<Sketch> Create(const Shape& shape, uint64_t bytes_max);
  static std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version);

  // Returns the item that left the top k for this one.
  std::optional<std::string> Add(std::string_view item, uint32_t increment);
  uint32_t Count(std::string_view item) const;
  bool IsTop(std::string_view item) const { return Find(item) < heap_->size(); }
  // The most frequent first.
  std::vector<const TopItem*> List() const;

  const Shape& shape() const { return shape_; }

  uint64_t size() const override { return shape_.k; }
  size_t MemoryBytes() const override {
    return sizeof(*this) + cells_.MemoryBytes() + shape_.k * sizeof(TopItem) + name_bytes_;
  }
  size_t FreeEffort() const override { return cells_.FreeEffort() + shape_.k; }
  SaveSteps Save() const override;

 private:
  struct Cell {
    uint32_t fingerprint, count;
  };
  void RelocateParts(store::Relocator& relocator) override { cells_.Relocate(relocator); }
  uint64_t CellOf(std::string_view item, uint64_t row) const;
  Cell AfterAdding(Cell cell, uint32_t fingerprint, uint32_t increment);
  double NextRandom();
  // The position in the heap, or k.
  size_t Find(std::string_view item) const;

  Shape shape_;
  uint64_t random_state_ = 0, name_bytes_ = 0;
  store::PagedBytes cells_;
  CopyOnWrite<std::vector<TopItem>> heap_{std::vector<TopItem>()};
};

}  // namespace tessera::top_k
