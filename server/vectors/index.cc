#include "server/vectors/index.h"

#include <algorithm>

#include "server/vectors/lookup.h"

namespace tessera::vectors {
namespace {

Matches RunToEnd(Lookup lookup) {
  lookup.Step([] { return false; });
  return lookup.matches();
}

}  // namespace

Index::Index(const Space& space, std::optional<GraphOptions> hnsw) : graph_(space, hnsw) {}

size_t Index::MemoryBytes() const {
  constexpr size_t kMapNodeBytes = 32;
  return graph_.MemoryBytes() + labels_.MemoryBytes() + slots_.size() * kMapNodeBytes +
         slots_.bucket_count() * sizeof(void*);
}

void Index::Add(Label label, std::string_view vector) {
  const Slot slot = graph_.size();
  graph_.Add(space().ToPoint(vector), label ^ uint64_t{slot} << 32);
  labels_.Append(label);
  had_shared_labels_ |= Contains(label);
  slots_.emplace(label, slot);
}

bool Index::Remove(Label label) {
  const auto [first, last] = slots_.equal_range(label);
  std::vector<Slot> removed;
  for (auto it = first; it != last; ++it) removed.push_back(it->second);
  slots_.erase(first, last);
  // From the highest down, so that none of them is the node that moves.
  std::ranges::sort(removed, std::greater());
  for (const Slot slot : removed) {
    graph_.Remove(slot);
    labels_.Remove(slot);
    if (slot != graph_.size()) {
      auto moved = slots_.equal_range(labels_[slot]).first;
      while (moved->second != graph_.size()) ++moved;
      moved->second = slot;
    }
  }
  return !removed.empty();
}

std::vector<std::string> Index::VectorsOf(Label label) const {
  std::vector<std::string> vectors;
  for (auto [it, end] = slots_.equal_range(label); it != end; ++it) vectors.push_back(graph_.VectorAt(it->second));
  return vectors;
}

Matches Index::Nearest(std::string_view query, size_t k, const QueryOptions& options) const {
  return RunToEnd({*this, query, Lookup::Nearest{k}, options});
}

Matches Index::Within(std::string_view query, double radius, const QueryOptions& options) const {
  return RunToEnd({*this, query, Lookup::Within{radius}, options});
}

Matches Index::NearestAmong(std::string_view query, size_t k, std::span<const Label> labels) const {
  const Point point = space().ToPoint(query);
  Matches matches;
  for (const Label label : labels)
    if (const auto distance = DistanceTo(point, label)) matches.push_back({label, *distance});
  const auto middle = matches.begin() + static_cast<ptrdiff_t>(std::min(k, matches.size()));
  std::partial_sort(matches.begin(), middle, matches.end());
  matches.erase(middle, matches.end());
  return matches;
}

std::optional<double> Index::Distance(std::string_view query, Label label) const {
  return DistanceTo(space().ToPoint(query), label);
}

std::optional<double> Index::DistanceTo(const Point& query, Label label) const {
  std::optional<double> nearest;
  for (auto [it, end] = slots_.equal_range(label); it != end; ++it) {
    const double distance = space().Distance(query.data(), graph_.PointAt(it->second).data());
    if (!nearest || distance < *nearest) nearest = distance;
  }
  return nearest;
}

}  // namespace tessera::vectors
