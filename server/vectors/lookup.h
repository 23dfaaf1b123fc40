// A query on an Index that can be paused. It works on an O(1) copy, so the index may change between its steps.
#pragma once

#include <optional>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "server/base/slice.h"
#include "server/vectors/index.h"
#include "server/vectors/walk.h"

namespace tessera::vectors {

class Lookup {
 public:
  struct Nearest {
    size_t k;
  };
  struct Within {
    double radius;
  };

  Lookup(const Index& index, std::string_view query, Nearest nearest, const QueryOptions& options);
  Lookup(const Index& index, std::string_view query, Within within, const QueryOptions& options);
  Lookup(const Lookup&) = delete;

  // Works until `pause` returns true. Returns true when matches() is complete.
  bool Step(const Pause& pause);
  // Ends the search early. The remaining steps rank the vectors that it has found.
  void Stop() { stopped_ = true; }
  const Matches& matches() const { return matches_; }
  // Whether the search compares every vector instead of following links. Valid after a step.
  bool exhaustive() const { return !walk_ || walk_->scans(); }

 private:
  Lookup(const Index& index, std::string_view query, Search search, const QueryOptions& options);
  bool Rank(const Pause& pause);

  const Graph graph_;
  const Labels labels_;
  const bool has_shared_labels_;
  const Point point_;
  Search search_;
  bool stopped_ = false;

  // Each vector that is found moves through these in turn.
  std::optional<Graph::Walk> walk_;
  bool walked_ = false, found_full_width_ = false;
  std::vector<Neighbour> found_;
  std::vector<Match> measured_;  // a heap with the nearest on top
  std::unordered_set<Label> seen_;
  Matches matches_;
};

}  // namespace tessera::vectors
