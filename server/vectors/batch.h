// Links some unlinked nodes of a graph, on several threads.
//
// Most of an insertion is the search for neighbours. These searches run in parallel on a copy of the graph that does
// not change, and each node is also compared with the earlier nodes of the batch. One thread at a time then adds the
// links to a second copy, in the order of the nodes. So no thread waits for another, and the result does not depend on
// their number.
#pragma once

#include <atomic>
#include <mutex>
#include <span>
#include <vector>

#include "server/vectors/graph.h"

namespace tessera::vectors {

class Graph::Batch {
 public:
  // Takes the first unlinked nodes, one for each seed.
  Batch(const Graph& graph, std::span<const uint64_t> seeds);

  size_t size() const { return nodes_.size(); }
  // Any thread. Works on one node. Returns false if the other threads that are in a step will do all the rest.
  bool Step();
  bool done() const { return done_; }
  // When it is done. Since the start of the batch, the graph may only have got more unlinked nodes.
  void ApplyTo(Graph& graph);

 private:
  struct Node {
    int level = 0;
    bool searched = false;
    Candidates candidates;
  };

  void SearchFor(size_t number);

  const Graph before_;
  Graph after_;
  std::vector<Node> nodes_;
  std::atomic<bool> done_ = false;

  std::mutex mutex_;  // guards these and Node::searched
  size_t next_to_search_ = 0, next_to_link_ = 0;
  bool linking_ = false;
};

}  // namespace tessera::vectors
