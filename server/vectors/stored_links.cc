#include "server/vectors/stored_links.h"

#include <array>
#include <cassert>

#include "server/base/struct_bytes.h"

namespace tessera::vectors {
namespace {

constexpr uint8_t kEntryBit = 0x80;
constexpr size_t kNodesBetweenPauses = 256;

template <typename T>
bool TakeNumber(std::string_view& in, T& number) {
  if (in.size() < sizeof number) return false;
  number = TakeStruct<T>(in);
  return true;
}

struct StoredNode {
  bool TakeFrom(std::string_view& in) {
    uint8_t marked_level = 0;
    if (!TakeNumber(in, fingerprint) || !TakeNumber(in, marked_level)) return false;
    is_entry = (marked_level & kEntryBit) != 0;
    level = marked_level & ~kEntryBit;
    if (level > Graph::kMaxLevel) return false;
    for (int layer = 0; layer <= level; ++layer) {
      uint16_t count = 0;
      if (!TakeNumber(in, count) || in.size() < count * sizeof(Slot)) return false;
      layers[layer] = in.substr(0, count * sizeof(Slot));
      in.remove_prefix(count * sizeof(Slot));
    }
    return true;
  }

  uint64_t fingerprint = 0;
  int level = 0;
  bool is_entry = false;
  std::array<std::string_view, Graph::kMaxLevel + 1> layers;
};

}  // namespace

std::string LinkWriter::NextChunk() {
  constexpr size_t kChunkBytes = 16 << 10;
  std::string out;
  for (; next_ < links_.size() && out.size() < kChunkBytes; ++next_) {
    AppendStruct(labels_.FingerprintAt(next_), out);
    AppendStruct(static_cast<uint8_t>(links_.Level(next_) | (next_ == entry_ ? kEntryBit : 0)), out);
    for (int layer = 0; layer <= links_.Level(next_); ++layer) {
      const auto is_earlier = [this](Slot other) { return other < next_; };
      AppendStruct(static_cast<uint16_t>(std::ranges::count_if(links_.Of(next_, layer), is_earlier)), out);
      for (const Slot other : links_.Of(next_, layer))
        if (is_earlier(other)) AppendStruct(other, out);
    }
  }
  return out;
}

Resumable LinkReader::Run() {
  assert(index_.unlinked() == index_.size());
  for (Resumable phase = MatchNodes(); phase.Next();) co_yield {};
  if (damaged_ || matched_ == 0 || 4 * matched_ < 3 * nodes_.size()) co_return;
  for (Resumable phase = MoveMatchesToFront(); phase.Next();) co_yield {};
  for (Resumable phase = ReadLinks(); phase.Next();) co_yield {};
  if (damaged_) co_return;
  index_.graph_.SetLinks(std::move(links_), entry_);
  for (Resumable phase = Repair(); phase.Next();) co_yield {};
}

Resumable LinkReader::MatchNodes() {
  const Labels& labels = index_.labels_;
  Every every(kNodesBetweenPauses);
  IdTable slots;
  node_of_slot_.assign(index_.size(), kNone);
  for (Slot slot = 0; slot < node_of_slot_.size(); ++slot) {
    slots.Insert(static_cast<uint32_t>(labels.FingerprintAt(slot)), slot);
    if (every.IsDue()) co_yield {};
  }
  nodes_.reserve(index_.size());
  StoredNode stored;
  const auto fits = [&](Slot slot) {
    return labels.FingerprintAt(slot) == stored.fingerprint && node_of_slot_[slot] == kNone;
  };
  for (std::string_view chunk : chunks_) {
    while (!chunk.empty()) {
      damaged_ = !stored.TakeFrom(chunk);
      if (damaged_) co_return;
      const Slot slot = slots.Find(static_cast<uint32_t>(stored.fingerprint), fits).value_or(kNone);
      if (slot != kNone) node_of_slot_[slot] = static_cast<uint32_t>(nodes_.size());
      matched_ += slot != kNone ? 1 : 0;
      nodes_.push_back({slot, stored.level});
      if (every.IsDue()) co_yield {};
    }
  }
}

Resumable LinkReader::MoveMatchesToFront() {
  auto behind = static_cast<Slot>(matched_);
  for (Slot slot = 0; slot < matched_; ++slot) {
    const bool moves = node_of_slot_[slot] == kNone;
    if (moves) {
      while (node_of_slot_[behind] == kNone) ++behind;
      index_.Swap(slot, behind);
      std::swap(node_of_slot_[slot], node_of_slot_[behind]);
      nodes_[node_of_slot_[slot]].slot = slot;
    }
    links_.AddNode(nodes_[node_of_slot_[slot]].level);
    if (links_.Level(slot) > links_.Level(entry_)) entry_ = slot;
    if (moves || slot % kNodesBetweenPauses == 0) co_yield {};
  }
}

Resumable LinkReader::ReadLinks() {
  StoredNode stored;
  uint32_t number = 0;
  for (std::string_view chunk : chunks_) {
    for (; stored.TakeFrom(chunk) && !damaged_; ++number) {
      if (stored.is_entry && nodes_[number].slot != kNone && stored.level == links_.Level(entry_))
        entry_ = nodes_[number].slot;
      PrefetchLinksOf(stored.layers[0]);
      for (int layer = 0; layer <= stored.level; ++layer)
        for (uint32_t earlier = 0; TakeNumber(stored.layers[layer], earlier);) AddLink(number, earlier, layer);
      if (number % 16 == 0) co_yield {};
    }
  }
}

// The neighbours of a node are anywhere in memory.
void LinkReader::PrefetchLinksOf(std::string_view numbers) const {
  for (uint32_t number = 0; TakeNumber(numbers, number);)
    if (number < nodes_.size() && nodes_[number].slot != kNone) links_.Prefetch(nodes_[number].slot);
}

void LinkReader::AddLink(uint32_t number, uint32_t earlier, int layer) {
  damaged_ |= earlier >= number || nodes_[earlier].level < layer;
  if (damaged_) return;
  const Slot a = nodes_[number].slot, b = nodes_[earlier].slot;
  if (a != kNone && b != kNone) {
    damaged_ = !links_.HasRoom(a, layer) || !links_.HasRoom(b, layer) || links_.Has(a, b, layer);
    if (!damaged_) links_.Connect(a, b, layer);
  } else if (const Slot orphan = std::min(a, b); orphan != kNone) {
    std::vector<Slot>& orphans = orphans_[{a == kNone ? number : earlier, layer}];
    damaged_ = orphans.size() == links_.Capacity(layer) || std::ranges::count(orphans, orphan) != 0;
    orphans.push_back(orphan);
  }
}

Resumable LinkReader::Repair() {
  Graph& graph = index_.graph_;
  for (; !orphans_.empty(); orphans_.erase(orphans_.begin())) {
    graph.Reconnect(orphans_.begin()->second, orphans_.begin()->first.second);
    co_yield {};
  }
  for (Slot slot = 0; slot < graph.linked(); ++slot)
    if (graph.LinkIfIsolated(slot) || slot % kNodesBetweenPauses == 0) co_yield {};
}

}  // namespace tessera::vectors
