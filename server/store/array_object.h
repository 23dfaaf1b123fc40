// Arrays: values at indexes from 0 to 2^64-2, of which any may be missing.
//
// The values lie in blocks, the elements of an element tree. A block covers a part of 64 indexes that begin at a
// multiple of 64, mostly all of them:
//   first    the lowest index it may hold
//   present  a bit for each of the 64 indexes
//   values   packed, those that are there one after the other
// So what lies dense costs its bytes and little more, and what lies alone 17 bytes beside its own. Large values share a
// block with few others, so that to change one copies little.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <limits>
#include <memory>
#include <string_view>

#include "server/store/element_tree.h"

namespace tessera::store {

class Array final : public Object {
 public:
  static constexpr uint64_t kIndexMax = std::numeric_limits<uint64_t>::max() - 1;
  static constexpr uint64_t kIndexes = 64;  // of a block

  Array() : blocks_(ElementTree::Use::kArray, 0) { blocks_.SetLimited(); }
  explicit Array(uint32_t /*seed*/) : Array() {}

  Type type() const override { return Type::kArray; }
  std::string_view encoding() const override { return "sliced-array"; }
  uint64_t size() const override { return count_; }
  size_t MemoryBytes() const override { return sizeof(*this) + blocks_.MemoryBytes(); }
  size_t FreeEffort() const override { return 1 + blocks_.FreeEffort(); }
  const Feature* feature() const override { return &kArrays; }
  std::unique_ptr<Object> Clone() const override;
  Object* Relocate(Relocator& relocator) override;

  // The highest index with a value, and one more; 0 when empty.
  uint64_t length() const;
  uint64_t block_count() const { return blocks_.count(); }
  // Blocks with at least half of their indexes, and the values in them. O(blocks).
  struct Fill {
    uint64_t dense_blocks = 0, in_dense = 0;
  };
  Fill MeasureFill() const;
  // Where ARINSERT and ARRING go on; beyond kIndexMax they cannot.
  uint64_t next_insert = 0;

  // The packed value, or null.
  const uint8_t* Find(uint64_t index) const;
  // False when it replaced another.
  bool Set(uint64_t index, std::string_view value);
  bool Erase(uint64_t index) { return EraseRange(index, index) != 0; }
  // Both ends are included. Returns how many were deleted. Values outside the range are not visited.
  uint64_t EraseRange(uint64_t first, uint64_t last);

  class Reader;

  // The order key of a block.
  static uint64_t FirstIndex(const uint8_t* element);

  void CheckInvariants() const;

 private:
  static constexpr size_t kBlockBytesMax = 1024;

  struct Block {
    explicit Block(const uint8_t* element);
    // The value of this index, or, if it has none, of the next one.
    const uint8_t* ValueAt(uint64_t index) const;
    bool Has(uint64_t index) const { return (present >> (index % kIndexes) & 1) != 0; }
    uint64_t first, present;
    const uint8_t* values;
    const uint8_t* end;
  };
  // The block that would hold `index`, or the one before it, or none.
  ElementTree::Cursor BlockBefore(uint64_t index) const;
  static void Write(uint64_t first, uint64_t present, std::initializer_list<PackedBytes> values, PackBuffer* out);
  void Insert(uint64_t first, uint64_t present, std::initializer_list<PackedBytes> values);

  ElementTree blocks_;
  uint64_t count_ = 0;
};

// Goes through the values from one index to another, both included, downwards if the first is the higher one. Valid
// until the next change of the array.
class Array::Reader {
 public:
  Reader(const Array& array, uint64_t from, uint64_t to);

  // To the first or next value; false behind the last.
  bool Next();
  uint64_t index() const { return index_; }
  Unpacked value() const { return Unpack(value_); }

 private:
  // Reads the block at the cursor; false if there is none or it is beyond the end.
  bool Enter();

  uint64_t low_, high_;
  bool downwards_;
  ElementTree::Cursor at_;
  uint64_t base_ = 0;  // of the block at hand,
  uint64_t left_ = 0;  // of whose indexes these are to come,
  const uint8_t* values_[kIndexes];
  uint64_t index_ = 0;
  const uint8_t* value_ = nullptr;
};

}  // namespace tessera::store
