#include "server/vectors/walk.h"

#include <algorithm>
#include <array>
#include <cmath>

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

// A scan is cheaper than a walk that would reach most nodes.
Graph::Walk::Walk(const Graph& graph, const char* point, const Search& search)
    : graph_(graph),
      point_(point),
      scans_(search.exact || graph.linked() / 2 <= std::min(search.ef, search.max_expansions)),
      exact_(scans_ || !graph.space_.estimates() || std::isfinite(search.reach)) {
  if (scans_) return;
  scanned_ = graph.linked();
  BeginAt(DescendTo(0), 0, search);
}

bool Graph::Walk::Continue(const Search& search) {
  if (!scans_) {
    if (!FollowLinks(search)) return false;
    // Changes can split the graph between distant clusters. A range that holds all of this part may hold others too.
    scans_ = search.reach > -HUGE_VAL && pending_.empty() && !passed_reach_;
    if (scans_) scanned_ = 0;
  }
  return Scan(search);
}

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

void Graph::Walk::BeginAt(Neighbour start, int layer, const Search& search) {
  kept_.clear();
  kept_.reserve(std::min<size_t>(search.ef, 1024) + 1);
  full_ = false;
  layer_ = layer;
  expansions_ = 0;
  visited_.assign(graph_.linked() / 64 + 1, 0);
  visited_[start.slot / 64] = uint64_t{1} << start.slot % 64;
  pending_.reserve(2 * kept_.capacity());
  pending_.assign(1, start);
  Keep(start, search);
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
  next_poll_ = distances_ + search.distances_between_polls;
  return search.expired();
}

std::vector<Neighbour> Graph::Walk::Explore(Neighbour start, int layer, const Search& search) {
  BeginAt(start, layer, search);
  FollowLinks(search);
  std::sort(kept_.begin(), kept_.end());
  return TakeKept();
}

bool Graph::Walk::FollowLinks(const Search& search) {
  const auto visit = [visited = visited_.data()](Slot slot) {
    const uint64_t before = visited[slot / 64], bit = uint64_t{1} << slot % 64;
    visited[slot / 64] = before | bit;
    return (before & bit) == 0;
  };
  // The first bytes of all new neighbours are requested at once. The rest follows about 1.5 KiB ahead of the kernel.
  const size_t bytes = std::min<size_t>(graph_.space_.estimate_bytes() + kCacheLine / 2, 4096);
  const size_t head_bytes = std::min(bytes, 2 * kCacheLine), ahead = std::max<size_t>(1536 / bytes, 1);
  std::array<Slot, 2 * kMaxM> fresh;
  for (; !pending_.empty() && expansions_ < search.max_expansions; ++expansions_) {
    const Neighbour from = pending_.front();
    if (full_ && from.distance > std::max(bound_, search.reach)) break;
    if (Expired(search)) return false;
    size_t count = 0;
    for (const Slot slot : graph_.links_.Of(from.slot, layer_)) {
      fresh[count] = slot;
      count += visit(slot);
    }
    for (size_t i = 0; i < count; ++i) PrefetchBytes(graph_.points_[fresh[i]], 0, head_bytes);
    PopHeap(pending_, std::less());
    if (!pending_.empty()) graph_.links_.Prefetch(pending_.front().slot);
    for (size_t i = 0, requested = 0; i < count; ++i) {
      for (; requested < std::min(count, i + 1 + ahead); ++requested)
        PrefetchBytes(graph_.points_[fresh[requested]], head_bytes, bytes);
      const Neighbour node = Measure(fresh[i]);
      passed_reach_ |= node.distance > search.reach;
      if (full_ && node.distance >= bound_ && node.distance > search.reach) continue;
      PushHeap(pending_, node, std::less());
      if (pending_.front().slot == node.slot) graph_.links_.Prefetch(node.slot);
      Keep(node, search);
    }
  }
  return true;
}

bool Graph::Walk::Scan(const Search& search) {
  for (; scanned_ < graph_.size(); ++scanned_) {
    if (HasVisited(scanned_)) continue;
    if (Expired(search)) return false;
    const Neighbour node = Measure(scanned_);
    if (node.distance <= search.radius && (!full_ || node.distance < bound_ || node.distance <= search.reach))
      Keep(node, search);
  }
  return true;
}

}  // namespace tessera::vectors
