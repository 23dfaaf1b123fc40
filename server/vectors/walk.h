// One search through a graph, for graph.cc and lookup.cc.
#pragma once

#include <vector>

#include "server/vectors/graph.h"

namespace tessera::vectors {

class Graph::Walk {
 public:
  // Without `exact`, the walk uses Space::Estimate.
  Walk(const Graph& graph, const char* point, bool exact) : graph_(graph), point_(point), exact_(exact) {}
  // Begins a query, as a scan or as a walk in layer 0. The graph must not be empty.
  Walk(const Graph& graph, const char* point, const Search& search);

  // Moves greedily from the entry through the layers above `layer`, and returns the node reached.
  Neighbour DescendTo(int layer);
  // Returns the nodes that it kept, the nearest first.
  std::vector<Neighbour> Explore(Neighbour start, int layer, const Search& search);

  // Returns false if `search.expired` has interrupted the query. It may then be continued, if the graph is unchanged.
  bool Continue(const Search& search);
  // In no particular order.
  std::vector<Neighbour> TakeKept() { return std::move(kept_); }
  double ExactDistance(const Neighbour& node) const {
    return exact_ ? node.distance : graph_.space_.Distance(point_, graph_.points_[node.slot]);
  }
  bool scans() const { return scans_; }
  size_t distances() const { return distances_; }

 private:
  Neighbour Measure(Slot slot);
  void BeginAt(Neighbour start, int layer, const Search& search);
  bool FollowLinks(const Search& search);
  bool Scan(const Search& search);
  bool HasVisited(Slot slot) const {
    return slot / 64 < visited_.size() && (visited_[slot / 64] >> slot % 64 & 1) != 0;
  }
  void Keep(const Neighbour& node, const Search& search);
  bool Expired(const Search& search);

  const Graph& graph_;
  const char* point_;
  bool scans_ = false, exact_;
  std::vector<Neighbour> kept_;  // a heap with the farthest on top
  double bound_ = 0;             // once kept_ is full, only nearer nodes matter
  bool full_ = false, passed_reach_ = false;
  int layer_ = 0;
  std::vector<uint64_t> visited_;
  std::vector<Neighbour> pending_;  // a heap with the nearest on top
  Slot scanned_ = 0;
  size_t expansions_ = 0, distances_ = 0, next_poll_ = 0;
};

}  // namespace tessera::vectors
