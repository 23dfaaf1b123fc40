// A FLAT or HNSW index of labelled vectors. A label may have several vectors, and appears in a result once, with the
// distance of its nearest vector.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "server/base/id_table.h"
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

// The label and the fingerprint of each slot. Copies are O(1).
class Labels {
 public:
  static constexpr Label kRetired = UINT64_MAX;

  Label operator[](Slot slot) const { return At(slot).label; }
  uint64_t FingerprintAt(Slot slot) const { return At(slot).fingerprint; }
  size_t MemoryBytes() const { return records_.MemoryBytes(); }
  void Append(uint64_t fingerprint) { *reinterpret_cast<Entry*>(records_.Append()) = {kRetired, fingerprint}; }
  void Set(Slot slot, Label label) { reinterpret_cast<Entry*>(records_.Edit(slot))->label = label; }
  void Swap(Slot a, Slot b) { records_.Swap(a, b); }
  void RemoveLast() { records_.Remove(records_.size() - 1); }

 private:
  struct Entry {
    Label label;
    uint64_t fingerprint;
  };
  const Entry& At(Slot slot) const { return *reinterpret_cast<const Entry*>(records_[slot]); }

  Records records_{sizeof(Entry)};
};

// Every `vector` and `query` is space().vector_bytes() long and little-endian, with any alignment.
class Index {
 public:
  // FLAT without `hnsw`.
  Index(const Space& space, std::optional<GraphOptions> hnsw);

  const Space& space() const { return graph_.space(); }
  size_t size() const { return graph_.size(); }  // counts vectors, also the retired ones
  size_t MemoryBytes() const;                    // O(1)
  // Of the vectors of `label`, in no particular order.
  std::vector<uint64_t> FingerprintsOf(Label label) const;

  // These changes are quick, and queries see them at once. They leave the work on the graph to the functions below.
  // `fingerprint` identifies the vector in stored links (stored_links.h).
  void Append(Label label, std::string_view vector, uint64_t fingerprint);
  void Relabel(Label from, Label to);
  void Retire(Label label) { Relabel(label, Labels::kRetired); }

  size_t unlinked() const { return graph_.unlinked(); }
  size_t retired() const { return retired_.size(); }
  void LinkOne() { graph_.LinkNext(SeedAt(graph_.linked())); }
  void FreeOne();
  // Links `count` vectors on other threads. Only the quick changes are allowed between these two calls.
  std::shared_ptr<Graph::Batch> BeginBatch(size_t count) const;
  void EndBatch(Graph::Batch& batch);
  // Frees all retired vectors, and links all others.
  void Settle();

  // These run to their end. Lookup does the same in steps.
  Matches Nearest(std::string_view query, size_t k, const QueryOptions& options = {}) const;
  Matches Within(std::string_view query, double radius, const QueryOptions& options = {}) const;
  // Exact, and the better plan when a filter leaves few labels. Unknown labels are skipped.
  Matches NearestAmong(std::string_view query, size_t k, std::span<const Label> labels) const;
  std::optional<double> Distance(std::string_view query, Label label) const;

 private:
  friend class LinkReader;
  friend class LinkWriter;
  friend class Lookup;

  uint64_t SeedAt(Slot slot) const {
    return labels_[slot] ^ uint64_t { slot } << 32;
  }
  std::optional<Slot> FirstSlotOf(Label label) const;
  template <typename Visit>
  void ForEachSlot(Label label, const Visit& visit) const;
  // A slot is in one of the three tables below, except between these two calls.
  Label Unlist(Slot slot);
  void List(Slot slot, Label label);
  // Exchanges two vectors, but not their links.
  void Swap(Slot a, Slot b);
  std::optional<double> DistanceTo(const Point& query, Label label) const;

  Graph graph_;
  Labels labels_;
  IdTable first_slots_;  // by label
  std::set<std::pair<Label, Slot>> further_slots_;
  std::set<Slot> retired_;
};

}  // namespace tessera::vectors
