// The links of a layered graph, without its vectors. Copies are O(1).
//
// Every link has its reverse. A node can therefore be removed or renumbered by visiting only its neighbours.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "server/vectors/records.h"

namespace tessera::vectors {

// The number of a node. The nodes of a graph are numbered from 0 without gaps.
using Slot = uint32_t;

class Links {
 public:
  // A node has up to 2m links in layer 0, and up to m in each higher layer.
  explicit Links(uint32_t m)
      : m_(m), bottom_(sizeof(List) + 2 * sizeof(Slot) * m), upper_(sizeof(List) + sizeof(Slot) * m) {}

  Slot size() const { return bottom_.size(); }
  size_t MemoryBytes() const { return bottom_.MemoryBytes() + upper_.MemoryBytes(); }
  uint32_t Capacity(int layer) const { return layer == 0 ? 2 * m_ : m_; }
  // The highest layer that the node is in.
  int Level(Slot slot) const { return Find(slot, 0).layer; }
  // The view lasts until the next change.
  std::span<const Slot> Of(Slot slot, int layer) const {
    const List& list = Find(slot, layer);
    return {list.slots(), list.count};
  }
  bool HasRoom(Slot slot, int layer) const { return Of(slot, layer).size() < Capacity(layer); }
  bool Has(Slot from, Slot to, int layer) const;
  [[gnu::always_inline]] void Prefetch(Slot slot) const {
    __builtin_prefetch(bottom_[slot]);
    __builtin_prefetch(bottom_[slot] + 64);
  }

  void AddNode(int level);
  // Removes a node that has no links, and gives its number to the last node.
  void RemoveNode(Slot slot);
  // Both nodes must have room.
  void Connect(Slot a, Slot b, int layer);
  void Disconnect(Slot a, Slot b, int layer);

  // For loading. Restore() sets one direction and ignores what does not fit. DropInvalid() must follow the last call.
  void Restore(Slot slot, int layer, std::span<const Slot> neighbours);
  // It returns the nodes that lost their last link in layer 0.
  std::vector<Slot> DropInvalid();

 private:
  // The links of one node in one layer. They follow this header.
  struct List {
    uint32_t above;  // the index in upper_ of the list for the next layer
    Slot owner;
    uint16_t count;
    uint16_t layer;  // in bottom_: the node's level

    Slot* slots() const { return reinterpret_cast<Slot*>(const_cast<List*>(this) + 1); }
  };

  const List& Find(Slot slot, int layer) const {
    const auto* list = reinterpret_cast<const List*>(bottom_[slot]);
    for (; layer > 0; --layer) list = reinterpret_cast<const List*>(upper_[list->above]);
    return *list;
  }
  List& Edit(Slot slot, int layer);
  void Append(Slot from, Slot to, int layer);
  void Erase(Slot from, Slot to, int layer);

  uint32_t m_;
  Records bottom_, upper_;
};

}  // namespace tessera::vectors
