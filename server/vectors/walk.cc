#include "server/vectors/walk.h"

#include <algorithm>
#include <array>

namespace tessera::vectors {
namespace {

constexpr size_t kCacheLine = 64;

// Always inlined, because GCC removes calls of a function that only prefetches.
[[gnu::always_inline]] inline void PrefetchBytes(const char* at, size_t from, size_t to) {
  for (; from < to; from += kCacheLine) __builtin_prefetch(at + from);
}

// The heaps compare distances alone and are written out, because the order of equal elements in the standard heap may
// differ between library versions. `above(a, b)` is true if distance a belongs nearer to the top than b.
template <typename Above>
void SiftUp(std::vector<Neighbour>& heap, size_t at, Neighbour node, Above above) {
  for (; at > 0 && above(node.distance, heap[(at - 1) / 2].distance); at = (at - 1) / 2) heap[at] = heap[(at - 1) / 2];
  heap[at] = node;
}

template <typename Above>
void PushHeap(std::vector<Neighbour>& heap, Neighbour node, Above above) {
  heap.emplace_back();
  SiftUp(heap, heap.size() - 1, node, above);
}

// Moves the gap down to a leaf first, which needs no unpredictable branch.
template <typename Above>
void PopHeap(std::vector<Neighbour>& heap, Above above) {
  const size_t last = heap.size() - 1;
  size_t at = 0;
  for (size_t child = 1; child < last; at = child, child = 2 * at + 1) {
    child += child + 1 < last && above(heap[child + 1].distance, heap[child].distance);
    heap[at] = heap[child];
  }
  SiftUp(heap, at, heap[last], above);
  heap.pop_back();
}

}  // namespace

Neighbour Graph::Walk::Measure(Slot slot) {
  ++distances_;
  const char* other = graph_.points_[slot];
  return {exact_ ? graph_.space_.Distance(point_, other) : graph_.space_.Estimate(point_, other), slot};
}

Neighbour Graph::Walk::DescendTo(int layer) {
  Neighbour best = Measure(graph_.entry_);
  for (int above = graph_.links_.Level(best.slot); above > layer;) {
    const Slot from = best.slot;
    const auto neighbours = graph_.links_.Of(from, above);
    for (const Slot slot : neighbours) PrefetchBytes(graph_.points_[slot], 0, 2 * kCacheLine);
    for (const Slot slot : neighbours)
      if (const Neighbour node = Measure(slot); node.distance < best.distance) best = node;
    if (best.slot == from) --above;
  }
  return best;
}

void Graph::Walk::Begin(const Search& search) {
  kept_.clear();
  kept_.reserve(std::min<size_t>(search.ef, 1024) + 1);
  full_ = false;
}

void Graph::Walk::Keep(const Neighbour& node, const Search& search) {
  if (search.accepts && !search.accepts(node.slot)) return;
  PushHeap(kept_, node, std::greater());
  while (kept_.size() > search.ef && kept_.front().distance > search.reach) PopHeap(kept_, std::greater());
  full_ = kept_.size() >= search.ef;
  bound_ = kept_.front().distance;
}

bool Graph::Walk::Expired(const Search& search) {
  if (distances_ < next_poll_ || !search.expired) return false;
  next_poll_ = distances_ + 256;
  return timed_out_ = search.expired();
}

std::vector<Neighbour> Graph::Walk::Finish() {
  std::sort(kept_.begin(), kept_.end());
  return std::move(kept_);
}

std::vector<Neighbour> Graph::Walk::Explore(Neighbour start, int layer, const Search& search) {
  Begin(search);
  std::vector<uint64_t> visited(graph_.size() / 64 + 1);
  const auto visit = [&visited](Slot slot) {
    const uint64_t before = visited[slot / 64], bit = uint64_t{1} << slot % 64;
    visited[slot / 64] = before | bit;
    return (before & bit) == 0;
  };
  std::vector<Neighbour> pending;  // a heap with the nearest on top
  pending.reserve(2 * kept_.capacity());
  pending.push_back(start);
  visit(start.slot);
  Keep(start, search);

  // The first bytes of all new neighbours are requested at once. The rest follows about 1.5 KiB ahead of the kernel.
  const size_t bytes = std::min<size_t>(graph_.space_.estimate_bytes() + kCacheLine / 2, 4096);
  const size_t head_bytes = std::min(bytes, 2 * kCacheLine), ahead = std::max<size_t>(1536 / bytes, 1);
  std::array<Slot, 2 * kMaxM> fresh;
  for (size_t expansions = 0; !pending.empty() && expansions < search.max_expansions; ++expansions) {
    const Neighbour from = pending.front();
    if ((full_ && from.distance > std::max(bound_, search.reach)) || Expired(search)) break;
    size_t count = 0;
    for (const Slot slot : graph_.links_.Of(from.slot, layer)) {
      fresh[count] = slot;
      count += visit(slot);
    }
    for (size_t i = 0; i < count; ++i) PrefetchBytes(graph_.points_[fresh[i]], 0, head_bytes);
    PopHeap(pending, std::less());
    if (!pending.empty()) graph_.links_.Prefetch(pending.front().slot);
    for (size_t i = 0, requested = 0; i < count; ++i) {
      for (; requested < std::min(count, i + 1 + ahead); ++requested)
        PrefetchBytes(graph_.points_[fresh[requested]], head_bytes, bytes);
      const Neighbour node = Measure(fresh[i]);
      if (full_ && node.distance >= bound_ && node.distance > search.reach) continue;
      PushHeap(pending, node, std::less());
      if (pending.front().slot == node.slot) graph_.links_.Prefetch(node.slot);
      Keep(node, search);
    }
  }
  return Finish();
}

std::vector<Neighbour> Graph::Walk::Scan(const Search& search) {
  Begin(search);
  for (Slot slot = 0; slot < graph_.size() && !Expired(search); ++slot) {
    const Neighbour node = Measure(slot);
    if (node.distance <= search.radius && (!full_ || node.distance < bound_ || node.distance <= search.reach))
      Keep(node, search);
  }
  return Finish();
}

}  // namespace tessera::vectors
