// Vectors in numbered slots, with an optional HNSW graph over them (Malkov and Yashunin, "Efficient and robust
// approximate nearest neighbor search using Hierarchical Navigable Small World graphs").
//
// Unlike in the paper, every link has its reverse, so a node can really be removed. Equal operations give equal graphs
// on every processor. Copies are O(1), and a copy may be read and destroyed on another thread.
//
// Linking a node takes a thousand times as long as storing its vector, so it can be left for later. The linked nodes
// have the first slots. A search compares each of the others, so it finds a vector as soon as that is stored.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "server/vectors/links.h"
#include "server/vectors/records.h"
#include "server/vectors/space.h"

namespace tessera::vectors {

struct GraphOptions {
  uint32_t m = 16;  // links per node and layer, twice as many in layer 0; clamped to 2..Graph::kMaxM
  uint32_t ef_construction = 200;
};

struct Neighbour {
  double distance;
  Slot slot;

  bool operator<(const Neighbour& other) const {
    return distance < other.distance || (distance == other.distance && slot < other.slot);
  }
};

struct Search {
  size_t k = SIZE_MAX;
  double radius = std::numeric_limits<double>::infinity();
  // The search keeps the `ef` nearest accepted nodes, and goes on while it finds nodes that are nearer than these.
  size_t ef = 10;
  // It also follows and keeps all nodes up to this distance.
  double reach = -std::numeric_limits<double>::infinity();
  size_t max_expansions = SIZE_MAX;  // limits the nodes whose links are followed
  bool exact = false;
  std::function<bool(Slot)> accepts;  // empty accepts all
  std::function<bool()> expired;      // empty never expires
  size_t distances_between_polls = 256;
};

struct Found {
  std::vector<Neighbour> neighbours;  // the nearest first
  bool timed_out = false;
  size_t distances = 0;  // how many were computed
};

class Graph {
 public:
  static constexpr uint32_t kMaxM = 256;
  static constexpr int kMaxLevel = 16;
  class Batch;
  class Walk;

  // Without options there are no links, and every search is exact.
  Graph(const Space& space, std::optional<GraphOptions> options);

  const Space& space() const { return space_; }
  Slot size() const { return points_.size(); }
  Slot linked() const { return links_.size(); }
  Slot unlinked() const { return options_ ? size() - linked() : 0; }  // that wait for links
  size_t MemoryBytes() const { return points_.MemoryBytes() + links_.MemoryBytes(); }
  // The view lasts until the next change.
  std::string_view PointAt(Slot slot) const { return {points_[slot], space_.point_bytes()}; }
  std::string VectorAt(Slot slot) const { return space_.ToVector(PointAt(slot)); }
  double Distance(Slot a, Slot b) const { return space_.Distance(points_[a], points_[b]); }
  const Links& links() const { return links_; }
  // Where searches start: a node of the highest level.
  Slot entry() const { return entry_; }

  // Adds a node as slot size(). Its level follows from `seed`, which should differ between nodes.
  void Add(const Point& point, uint64_t seed, std::optional<uint32_t> ef_construction = {});
  // The two halves of Add.
  void Append(const Point& point);
  void LinkNext(uint64_t seed, std::optional<uint32_t> ef_construction = {});
  // Reconnects the node's neighbours with each other. The last node then moves to `slot`. If the node is linked, all
  // must be.
  void Remove(Slot slot);
  // Takes the links of a node away, and gives its number to the last linked node. The caller must then move the
  // vectors accordingly: SwapPoints(slot, linked()).
  void Unlink(Slot slot);
  void SwapPoints(Slot a, Slot b) { points_.Swap(a, b); }
  Found Find(std::string_view point, const Search& search) const;

  // For loading a saved graph: add all nodes, restore their links, and finish. Invalid links are dropped, and
  // a node that loses all its links in this way gets new ones.
  void RestoreNode(const Point& point, int level);
  void RestoreLinks(Slot slot, int layer, std::span<const Slot> to) { links_.Restore(slot, layer, to); }
  void FinishRestoring(Slot entry);

 private:
  friend class LinkReader;
  using Candidates = std::vector<std::vector<Neighbour>>;  // for each layer of a new node, the nearest first

  size_t ConstructionWidth(std::optional<uint32_t> ef_construction) const;
  Candidates FindCandidates(Slot slot, int level, size_t width) const;
  void LinkNextTo(const Candidates& candidates);
  bool LinkIfIsolated(Slot slot);
  void SetLinks(Links links, Slot entry);
  double Estimate(Slot a, Slot b) const { return space_.Estimate(points_[a], points_[b]); }
  int LevelFor(uint64_t seed) const;
  void Attach(Slot slot, int layer, std::span<const Neighbour> candidates);
  bool IsCovered(const Neighbour& candidate, std::span<const Neighbour> nearer) const;
  bool TryConnect(Slot slot, const Neighbour& other, int layer);
  void Reconnect(std::span<const Slot> orphans, int layer);
  Slot NextEntry() const;

  Space space_;
  std::optional<GraphOptions> options_;
  Records points_;
  Links links_;
  Slot entry_ = 0;
};

}  // namespace tessera::vectors
