#include "server/vectors/batch.h"

#include <algorithm>
#include <cassert>

namespace tessera::vectors {

Graph::Batch::Batch(const Graph& graph, std::span<const uint64_t> seeds) : before_(graph), after_(graph) {
  assert(!seeds.empty() && seeds.size() <= graph.unlinked());
  for (const uint64_t seed : seeds) nodes_.push_back({.level = graph.LevelFor(seed)});
}

bool Graph::Batch::Step() {
  std::unique_lock lock(mutex_);
  if (!linking_ && next_to_link_ < size() && nodes_[next_to_link_].searched) {
    Node& node = nodes_[next_to_link_];
    linking_ = true;
    lock.unlock();
    after_.LinkNextTo(std::exchange(node.candidates, {}));
    lock.lock();
    linking_ = false;
    done_ = ++next_to_link_ == size();
    return !done_;
  }
  if (next_to_search_ == size()) return false;
  const size_t number = next_to_search_++;
  lock.unlock();
  SearchFor(number);
  lock.lock();
  nodes_[number].searched = true;
  return true;
}

void Graph::Batch::SearchFor(size_t number) {
  const Slot first = before_.linked(), slot = first + static_cast<Slot>(number);
  const size_t width = before_.ConstructionWidth({});
  Node& node = nodes_[number];
  node.candidates = before_.FindCandidates(slot, node.level, width);
  for (Slot other = first; other < slot; ++other) {
    const Neighbour neighbour = {before_.Estimate(slot, other), other};
    for (int layer = std::min(node.level, nodes_[other - first].level); layer >= 0; --layer) {
      std::vector<Neighbour>& nearest = node.candidates[static_cast<size_t>(layer)];
      if (nearest.size() == width) {
        if (nearest.back() < neighbour) continue;
        nearest.pop_back();
      }
      nearest.insert(std::upper_bound(nearest.begin(), nearest.end(), neighbour), neighbour);
    }
  }
}

void Graph::Batch::ApplyTo(Graph& graph) {
  assert(done_ && graph.linked() == before_.linked());
  graph.SetLinks(std::move(after_.links_), after_.entry_);
}

}  // namespace tessera::vectors
