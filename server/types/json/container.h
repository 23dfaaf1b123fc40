// A large array or object: its entries (node.h) in order, in leaves of at most 4 KiB that copies share.
//
// An entry is addressed by its position. In an array that is the index. In an object, a removed member leaves an empty
// entry behind, so that the positions in the hash table of names stay valid until the object is rebuilt.
// The caller keeps its references to the nodes that it passes in. Only a sole holder may change a container.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/store/paged_bytes.h"
#include "server/types/json/node.h"

namespace tessera::json {

using Entries = std::span<const std::string_view>;

// The "name": at the start of an object's entry.
std::string_view LabelIn(std::string_view entry);

class Container : public Node {
 public:
  // The names in an object must be unique.
  Container(bool is_object, Entries entries);
  // Takes one step for each leaf.
  Container(const Container& other);
  Container(Container&& other) noexcept = default;
  ~Container();

  bool is_object() const { return is_object_; }
  uint32_t size() const { return size_; }
  uint32_t positions() const { return parts_.empty() ? 0 : parts_.back().end; }
  Totals totals() const;

  std::string_view At(uint32_t position) const;
  // For positions in rising order. `part` starts as 0, and saves the search for the leaf.
  std::string_view At(uint32_t position, uint32_t& part) const;
  std::optional<uint32_t> Find(std::string_view label) const;

  // Returns the slot together with the container's reference to its node, so that the caller can change the node in
  // place. Put or Erase must follow.
  std::string Take(uint32_t position);
  void Put(uint32_t position, std::string_view slot);
  // An object only takes new names, and only at the end.
  void Insert(uint32_t position, Entries entries);
  // The positions must rise. All other positions are invalid afterwards.
  void Erase(std::span<const uint32_t> positions);

  // Offers the blocks of an unshared node to the relocator, from its block number `from` on. Returns the number to go
  // on with, which is Totals::blocks if the budget sufficed.
  static uint64_t Relocate(Node*& node, uint64_t from, store::Relocator& relocator);

  struct Leaf;

 private:
  struct Part {
    Leaf* leaf;
    uint32_t end;  // the position after the leaf's last entry
  };

  size_t PartOf(uint32_t position) const;
  uint32_t BeginOf(size_t part) const { return part == 0 ? 0 : parts_[part - 1].end; }
  Leaf& OwnLeaf(size_t part);
  // Replaces `count` entries of one leaf.
  void Splice(size_t part, uint32_t index, uint32_t count, Entries entries);
  // Replaces `count` leaves with new ones of at most `leaf_bytes`.
  void Repack(size_t part, size_t count, Entries entries, size_t leaf_bytes);
  void MergeIfSmall(size_t part);
  void BuildIndex(uint64_t capacity);
  uint64_t RelocateLeaves(uint64_t from, store::Relocator& relocator);

  bool is_object_;
  uint32_t size_;
  std::vector<Part> parts_;
  Totals of_leaves_;
  // Of an object with many members. Open addressing; a cell holds position + 1 below some bits of the name's hash.
  store::PagedBytes index_;
};

}  // namespace tessera::json
