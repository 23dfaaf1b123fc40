// One search through a graph. Only graph.cc uses it.
#pragma once

#include <vector>

#include "server/vectors/graph.h"

namespace tessera::vectors {

class Graph::Walk {
 public:
  // Without `exact`, the walk uses Space::Estimate.
  Walk(const Graph& graph, const char* point, bool exact) : graph_(graph), point_(point), exact_(exact) {}

  // Moves greedily from the entry through the layers above `layer`, and returns the node reached.
  Neighbour DescendTo(int layer);
  // These return what they kept, the nearest first.
  std::vector<Neighbour> Explore(Neighbour start, int layer, const Search& search);
  std::vector<Neighbour> Scan(const Search& search);

  bool timed_out() const { return timed_out_; }
  size_t distances() const { return distances_; }

 private:
  Neighbour Measure(Slot slot);
  void Begin(const Search& search);
  void Keep(const Neighbour& node, const Search& search);
  bool Expired(const Search& search);
  std::vector<Neighbour> Finish();

  const Graph& graph_;
  const char* point_;
  bool exact_;
  std::vector<Neighbour> kept_;  // a heap with the farthest on top
  double bound_ = 0;             // once kept_ is full, only nearer nodes matter
  bool full_ = false, timed_out_ = false;
  size_t distances_ = 0, next_poll_ = 0;
};

}  // namespace tessera::vectors
