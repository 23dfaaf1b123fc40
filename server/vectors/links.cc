#include "server/vectors/links.h"

#include <algorithm>
#include <cassert>
#include <vector>

namespace tessera::vectors {

Links::List& Links::Edit(Slot slot, int layer) {
  return *reinterpret_cast<List*>(layer == 0 ? bottom_.Edit(slot) : upper_.Edit(Find(slot, layer - 1).above));
}

bool Links::Has(Slot from, Slot to, int layer) const {
  const auto neighbours = Of(from, layer);
  return std::ranges::find(neighbours, to) != neighbours.end();
}

void Links::AddNode(int level) {
  const Slot slot = bottom_.size();
  *reinterpret_cast<List*>(bottom_.Append()) = {upper_.size(), slot, 0, static_cast<uint16_t>(level)};
  for (int layer = 1; layer <= level; ++layer) {
    const List list = {upper_.size() + 1, slot, 0, static_cast<uint16_t>(layer)};
    *reinterpret_cast<List*>(upper_.Append()) = list;
  }
}

void Links::RemoveNode(Slot slot) {
  assert(slot < bottom_.size() && Of(slot, 0).empty());
  for (int layer = Level(slot); layer > 0; --layer) {
    const uint32_t index = Find(slot, layer - 1).above;
    const List moved = *reinterpret_cast<const List*>(upper_[upper_.size() - 1]);
    Edit(moved.owner, moved.layer - 1).above = index;
    upper_.Remove(index);
  }
  if (const Slot last = bottom_.size() - 1; last != slot) {
    for (int layer = Level(last); layer >= 0; --layer) {
      Edit(last, layer).owner = slot;
      for (size_t i = 0; i < Of(last, layer).size(); ++i) {
        const List& list = Edit(Of(last, layer)[i], layer);
        std::replace(list.slots(), list.slots() + list.count, last, slot);
      }
    }
  }
  bottom_.Remove(slot);
}

void Links::Append(Slot from, Slot to, int layer) {
  assert(from != to && HasRoom(from, layer) && !Has(from, to, layer));
  List& list = Edit(from, layer);
  list.slots()[list.count++] = to;
}

void Links::Erase(Slot from, Slot to, int layer) {
  List& list = Edit(from, layer);
  list.count = static_cast<uint16_t>(std::remove(list.slots(), list.slots() + list.count, to) - list.slots());
}

void Links::Connect(Slot a, Slot b, int layer) {
  Append(a, b, layer);
  Append(b, a, layer);
}

void Links::Disconnect(Slot a, Slot b, int layer) {
  Erase(a, b, layer);
  Erase(b, a, layer);
}

void Links::Restore(Slot slot, int layer, std::span<const Slot> neighbours) {
  assert(slot < bottom_.size() && layer <= Level(slot));
  for (const Slot other : neighbours)
    if (other != slot && HasRoom(slot, layer) && !Has(slot, other, layer)) Append(slot, other, layer);
}

std::vector<Slot> Links::DropInvalid() {
  std::vector<Slot> invalid, isolated;
  for (Slot slot = 0; slot < bottom_.size(); ++slot) {
    for (int layer = Level(slot); layer >= 0; --layer) {
      invalid.clear();
      for (const Slot other : Of(slot, layer))
        if (other >= bottom_.size() || Level(other) < layer || !Has(other, slot, layer)) invalid.push_back(other);
      for (const Slot other : invalid) Erase(slot, other, layer);
    }
    if (!invalid.empty() && Of(slot, 0).empty()) isolated.push_back(slot);
  }
  return isolated;
}

}  // namespace tessera::vectors
