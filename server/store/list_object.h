// Lists: packed values in an element tree, in the order that clients give them.
//
// OBJECT ENCODING distinguishes "listpack" and "quicklist" by the bounds of Redis 7.2 (list-max-listpack-size): a list
// becomes a quicklist when what is about to be added would make it too large, and a listpack again when it has shrunk
// to half of the bound. Here both have the same form, and only the name changes; so the bytes that Redis's listpack
// would take are counted along. Bounds are checked before growing (Grow) and after shrinking (Shrink), as Redis does.
//
// With list-compress-depth, the leaves of the tree are compressed, except for that many at each end. The first and the
// last leaf are never compressed, so the ends of a list are read in place. All other reads go through Reader.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "server/store/element_tree.h"

namespace tessera::store {

// list-max-listpack-size: from 0 on a number of elements, below that a class of bytes (-1: 4 KiB … -5: 64 KiB).
class ListLimits {
 public:
  explicit ListLimits(int64_t max_listpack_size = -2, int64_t compress_depth = 0);
  uint16_t compress_depth() const { return compress_depth_; }
  bool Exceeded(uint64_t bytes, uint64_t count) const;
  bool FitHalf(uint64_t bytes, uint64_t count) const { return bytes <= bytes_max_ / 2 && count <= count_max_ / 2; }

 private:
  uint64_t bytes_max_, count_max_;
  uint16_t compress_depth_;
};

class List final : public Object {
 public:
  enum class Side : uint8_t { kHead, kTail };
  using Cursor = ElementTree::Cursor;

  explicit List(uint32_t seed) : tree_(ElementTree::Use::kList, seed) { tree_.SetLimited(); }

  Type type() const override { return Type::kList; }
  std::string_view encoding() const override { return listpack_ ? "listpack" : "quicklist"; }
  uint64_t size() const override { return tree_.count(); }
  size_t MemoryBytes() const override { return sizeof(*this) + tree_.MemoryBytes(); }
  size_t FreeEffort() const override { return tree_.FreeEffort(); }
  std::unique_ptr<Object> Clone() const override;
  Object* Relocate(Relocator& relocator) override;
  const FlatForm* flat_form() const override;

  void CheckInvariants() const { tree_.CheckInvariants(); }

  class Reader;
  // The element at one end; the list is not empty.
  Cursor Last(Side side) const { return tree_.At(side == Side::kHead ? 0 : tree_.count() - 1); }

  // Visits elements with their index, visit(index, packed element), until it returns false: all from `from` on, or all
  // from `from` back to the first. An element is valid during the call only.
  template <typename Visit>
  void Forwards(uint64_t from, Visit visit) const;
  template <typename Visit>
  void Backwards(uint64_t from, Visit visit) const;

  // A list keeps a depth other than 0 for good, as in Redis. Grow calls this too.
  void EnableCompression(const ListLimits& limits) {
    if (compress_depth_ == 0) compress_depth_ = limits.compress_depth();
  }
  // Before `count` values of `bytes` altogether are added (or one replaced).
  void Grow(uint64_t bytes, uint64_t count, const ListLimits& limits);
  // After elements have been removed or replaced.
  void Shrink(const ListLimits& limits);
  // After a list has been built that nobody has seen yet.
  void ChooseEncoding(const ListLimits& limits);

  void Push(Side side, std::string_view value);
  void Pop(Side side);
  // index <= size(): in front of that element.
  void Insert(uint64_t index, std::string_view value);
  void Set(uint64_t index, std::string_view value);
  void EraseRange(uint64_t first, uint64_t count);
  // Removes the first `count` elements equal to `value`, seen from `side`; returns how many there were.
  uint64_t Remove(std::string_view value, Side side, uint64_t count);

 private:
  static constexpr uint64_t kUnknown = (uint64_t{1} << 47) - 1;

  void Count(PackedBytes element, int sign);
  uint64_t ListpackBytes() const;
  void InsertPacked(uint64_t index, PackedBytes element);
  void Erase(uint64_t first, uint64_t count);
  // Expands the leaf of this element for a change, and returns its ranks.
  ElementTree::LeafRanks Expand(uint64_t index);
  void ExpandEnds();
  // After a change: compresses the leaves with these ranks, and those that growth has pushed away from an end.
  enum class Grown : uint8_t { kNo, kYes };
  void Compress(ElementTree::LeafRanks changed, Grown grown);

  ElementTree tree_;
  // What the elements would take in a listpack; kUnknown after much was erased at once.
  mutable uint64_t entry_bytes_ : 47 = 0;
  uint64_t compress_depth_ : 16 = 0;
  uint64_t listpack_ : 1 = 1;
};

// Reads a list from an index on. Valid until the list changes.
class List::Reader {
 public:
  Reader(const List& list, uint64_t from) : tree_(list.tree_), index_(from) { Enter(); }
  Reader(const Reader&) = delete;

  bool valid() const { return element_ != nullptr; }
  uint64_t index() const { return index_; }
  // Valid until Next.
  const uint8_t* element() const { return element_; }
  [[gnu::always_inline]] void Next() {
    if (++index_ == leaf_.end) return Enter();
    element_ = SkipPacked(element_);
  }

 private:
  [[gnu::noinline]] void Enter() {
    element_ = nullptr;
    if (index_ >= tree_.count()) return;
    const uint8_t* first = tree_.ReadLeaf(index_, leaf_, buffer_);
    element_ = SkipPacked(first, index_ - leaf_.first);
  }

  const ElementTree& tree_;
  uint64_t index_;
  ElementTree::LeafRanks leaf_{};
  const uint8_t* element_ = nullptr;
  std::string buffer_;
};

template <typename Visit>
void List::Forwards(uint64_t from, Visit visit) const {
  for (Reader at(*this, from); at.valid(); at.Next())
    if (!visit(at.index(), at.element())) return;
}

// A leaf can only be walked forwards: a stretch of elements is noted, then told from its end.
template <typename Visit>
void List::Backwards(uint64_t from, Visit visit) const {
  constexpr uint64_t kStretch = 128;
  const uint8_t* elements[kStretch];
  std::string buffer;
  for (uint64_t end = from + 1; end > 0;) {
    ElementTree::LeafRanks leaf;
    const uint8_t* at = tree_.ReadLeaf(end - 1, leaf, buffer);
    const uint64_t begin = end - std::min(kStretch, end - leaf.first);
    at = SkipPacked(at, begin - leaf.first);
    for (uint64_t i = begin; i < end; ++i, at = SkipPacked(at)) elements[i - begin] = at;
    for (; end > begin; --end)
      if (!visit(end - 1, elements[end - 1 - begin])) return;
  }
}

}  // namespace tessera::store
