// A merging t-digest (Dunning and Ertl, 2019) with Redis's capacity and format.
//
// Observations are appended as centroids of weight 1. At capacity, neighbours are merged, less so near both ends. What
// the digest does next depends only on its set of centroids, not on their order or on reads. A payload therefore holds
// all of them sorted, and a replica that loads it stays identical. d is a double and u unsigned:
//
//   d compression, d min, d max, u capacity, u n, u unmerged (0), u compressions, d weight, d unmerged weight (0),
//   n times d mean, n times d weight
#pragma once

#include <cstdint>
#include <limits>
#include <memory>
#include <vector>

#include "server/base/copy_on_write.h"
#include "server/types/t_digest/type.h"
#include "server/types/typed_value.h"

namespace tessera::t_digest {

struct Centroid {
  double mean, weight;
  friend bool operator<(const Centroid& a, const Centroid& b) {
    return a.mean != b.mean ? a.mean < b.mean : a.weight < b.weight;
  }
};

class Digest final : public TypedValue<Digest, kType> {
 public:
  static constexpr int64_t kCompressionMax = 100'000;
  // Doubles count exactly up to here.
  static constexpr double kWeightMax = 0x1p53;

  explicit Digest(uint64_t compression) : compression_(compression) {}
  static std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version);

  // The caller keeps the weight within kWeightMax.
  void Add(Centroid centroid);
  void Add(const Digest& other);

  std::vector<Centroid> Sorted() const;
  double min() const { return min_; }
  double max() const { return max_; }
  double weight() const { return merged_weight_ + unmerged_weight_; }
  uint64_t compression() const { return compression_; }
  uint64_t capacity() const { return 6 * compression_ + 10; }

  struct Statistics {
    uint64_t merged_nodes, unmerged_nodes, merged_weight, unmerged_weight, compressions;
  };
  Statistics statistics() const;

  uint64_t size() const override { return static_cast<uint64_t>(weight()); }
  size_t MemoryBytes() const override { return sizeof(*this) + centroids_->size() * sizeof(Centroid); }
  SaveSteps Save() const override;

 private:
  void Compress();

  uint64_t compression_;
  double min_ = std::numeric_limits<double>::max(), max_ = std::numeric_limits<double>::lowest();
  CopyOnWrite<std::vector<Centroid>> centroids_{std::vector<Centroid>()};
  size_t merged_ = 0;  // so many at the front are sorted
  double merged_weight_ = 0, unmerged_weight_ = 0;
  uint64_t compressions_ = 0;
};

}  // namespace tessera::t_digest
