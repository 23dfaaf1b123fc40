// A FLAT or HNSW index of labelled vectors. A label may have several vectors, and appears in a result once, with the
// distance of its nearest vector.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/vectors/graph.h"
#include "server/vectors/space.h"

namespace tessera::vectors {

using Label = uint64_t;

struct Match {
  Label label;
  double distance;

  bool operator<(const Match& other) const {
    return distance < other.distance || (distance == other.distance && label < other.label);
  }
};

using Matches = std::vector<Match>;  // by distance, then by label

struct QueryOptions {
  size_t ef = 10;                      // HNSW: the width of the search, raised to k if that is larger
  double epsilon = 0.01;               // HNSW range queries: how far beyond the radius to look, as a fraction of it
  bool exact = false;                  // scan all vectors, as FLAT always does
  std::function<bool(Label)> accepts;  // empty accepts all
  size_t distances_between_pauses = 256;
};

// The label of each slot. Copies are O(1).
class Labels {
 public:
  Label operator[](Slot slot) const { return *reinterpret_cast<const Label*>(records_[slot]); }
  size_t MemoryBytes() const { return records_.MemoryBytes(); }
  void Append(Label label) { *reinterpret_cast<Label*>(records_.Append()) = label; }
  // The last label moves to `slot`.
  void Remove(Slot slot) { records_.Remove(slot); }

 private:
  Records records_{sizeof(Label)};
};

// Every `vector` and `query` is space().vector_bytes() long and little-endian, with any alignment.
class Index {
 public:
  // FLAT without `hnsw`.
  Index(const Space& space, std::optional<GraphOptions> hnsw);

  const Space& space() const { return graph_.space(); }
  size_t size() const { return graph_.size(); }  // counts vectors
  bool Contains(Label label) const { return slots_.contains(label); }
  size_t MemoryBytes() const;  // O(1)

  // Adds a vector to those of `label`.
  void Add(Label label, std::string_view vector);
  // Removes all vectors of `label` and releases their memory. Returns whether it had any.
  bool Remove(Label label);
  // The vectors of `label` in no particular order, as they were added.
  std::vector<std::string> VectorsOf(Label label) const;

  // These run to their end. Lookup does the same in steps.
  Matches Nearest(std::string_view query, size_t k, const QueryOptions& options = {}) const;
  Matches Within(std::string_view query, double radius, const QueryOptions& options = {}) const;
  // Exact, and the better plan when a filter leaves few labels. Unknown labels are skipped.
  Matches NearestAmong(std::string_view query, size_t k, std::span<const Label> labels) const;
  std::optional<double> Distance(std::string_view query, Label label) const;

 private:
  friend class Lookup;

  std::optional<double> DistanceTo(const Point& query, Label label) const;

  Graph graph_;
  Labels labels_;
  std::unordered_multimap<Label, Slot> slots_;
  bool had_shared_labels_ = false;  // some label has had several vectors
};

}  // namespace tessera::vectors
