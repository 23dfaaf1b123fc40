#include "server/vectors/index.h"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <unordered_set>

namespace tessera::vectors {
namespace {

void SortMatches(std::vector<Match>& matches, size_t k) {
  const auto middle = matches.begin() + static_cast<ptrdiff_t>(std::min(k, matches.size()));
  std::partial_sort(matches.begin(), middle, matches.end(), [](const Match& a, const Match& b) {
    return std::tie(a.distance, a.label) < std::tie(b.distance, b.label);
  });
  matches.erase(middle, matches.end());
}

}  // namespace

Index::Index(const Space& space, std::optional<GraphOptions> hnsw) : graph_(space, hnsw) {}

size_t Index::MemoryBytes() const {
  constexpr size_t kMapNodeBytes = 32;
  return graph_.MemoryBytes() + labels_.capacity() * sizeof(Label) + slots_.size() * kMapNodeBytes +
         slots_.bucket_count() * sizeof(void*);
}

void Index::Add(Label label, std::string_view vector) {
  const Slot slot = graph_.size();
  graph_.Add(space().ToPoint(vector), label ^ uint64_t{slot} << 32);
  labels_.push_back(label);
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
    if (slot != graph_.size()) {
      labels_[slot] = labels_.back();
      auto moved = slots_.equal_range(labels_[slot]).first;
      while (moved->second != graph_.size()) ++moved;
      moved->second = slot;
    }
    labels_.pop_back();
  }
  return !removed.empty();
}

std::vector<std::string> Index::VectorsOf(Label label) const {
  std::vector<std::string> vectors;
  for (auto [it, end] = slots_.equal_range(label); it != end; ++it) vectors.push_back(graph_.VectorAt(it->second));
  return vectors;
}

Matches Index::Run(const Point& query, Search search, const QueryOptions& options) const {
  search.exact = options.exact;
  search.expired = options.expired;
  if (options.accepts) search.accepts = [&](Slot slot) { return options.accepts(labels_[slot]); };
  // Labels with several vectors take several places, so the search may have to be repeated for more.
  for (const size_t k = search.k;; search.k *= 2, search.ef = std::max(search.ef, search.k)) {
    const Found found = graph_.Find(query, search);
    Matches result{.timed_out = found.timed_out};
    std::unordered_set<Label> seen;
    for (const Neighbour& node : found.neighbours)
      if (seen.insert(labels_[node.slot]).second) result.matches.push_back({labels_[node.slot], node.distance});
    if (found.timed_out || seen.size() >= k || found.neighbours.size() < search.k) {
      SortMatches(result.matches, k);
      return result;
    }
  }
}

Matches Index::Nearest(std::string_view query, size_t k, const QueryOptions& options) const {
  return Run(space().ToPoint(query), {.k = k, .ef = std::max(k, options.ef)}, options);
}

Matches Index::Within(std::string_view query, double radius, const QueryOptions& options) const {
  const double reach = radius + std::abs(radius) * options.epsilon;
  return Run(space().ToPoint(query),
             {.radius = radius, .ef = std::max<size_t>(options.ef, 1), .reach = std::max(radius, reach)}, options);
}

Matches Index::NearestAmong(std::string_view query, size_t k, std::span<const Label> labels,
                            const QueryOptions& options) const {
  const Point point = space().ToPoint(query);
  Matches result;
  for (size_t i = 0; i < labels.size(); ++i) {
    result.timed_out = i % 256 == 0 && options.expired && options.expired();
    if (result.timed_out) break;
    if (options.accepts && !options.accepts(labels[i])) continue;
    if (const auto distance = DistanceTo(point, labels[i])) result.matches.push_back({labels[i], *distance});
  }
  SortMatches(result.matches, k);
  return result;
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
