#include "server/types/t_digest/distribution.h"

#include <algorithm>
#include <cmath>

namespace tessera::t_digest {

Distribution::Distribution(const Digest& digest) : centroids_(digest.Sorted()) {
  const double total = digest.weight();
  // The first and the last observation are known exactly, whatever centroids they belong to.
  curve_ = {{0, digest.min()}, {1, digest.min()}};
  double before = 0;
  for (const Centroid& centroid : centroids_) {
    if (centroid.weight > 1) {
      curve_.push_back({before + centroid.weight / 2, centroid.mean});
    } else if (before > 0 && before + 1 < total) {
      curve_.push_back({before, centroid.mean});
      curve_.push_back({before + 1, centroid.mean});
    }
    before += centroid.weight;
  }
  if (total > 1) curve_.insert(curve_.end(), {{total - 1, digest.max()}, {total, digest.max()}});
}

double Distribution::ValueAt(double rank) const {
  const auto after = std::ranges::upper_bound(curve_, std::max(rank, 0.0), {}, &Point::rank);
  if (after == curve_.end()) return curve_.back().value;
  const Point& before = after[-1];
  return std::lerp(before.value, after->value, (rank - before.rank) / (after->rank - before.rank));
}

double Distribution::RankOf(double value) const {
  const auto first = std::ranges::lower_bound(curve_, value, {}, &Point::value);
  if (first == curve_.end()) return curve_.back().rank;
  if (first->value == value)
    return (first->rank + std::ranges::upper_bound(curve_, value, {}, &Point::value)[-1].rank) / 2;
  if (first == curve_.begin()) return 0;
  const Point& before = first[-1];
  // Halving keeps the differences of huge values finite.
  const double width = first->value / 2 - before.value / 2;
  return width > 0 ? std::lerp(before.rank, first->rank, (value / 2 - before.value / 2) / width) : before.rank;
}

double Distribution::MeanBetween(double low_rank, double high_rank) const {
  double before = 0, sum = 0;
  for (const Centroid& centroid : centroids_) {
    const double inside = std::min(before + centroid.weight, high_rank) - std::max(before, low_rank);
    if (inside > 0) sum += centroid.mean * inside;
    before += centroid.weight;
  }
  return sum / (high_rank - low_rank);
}

}  // namespace tessera::t_digest
