#include "server/types/t_digest/digest.h"

#include <algorithm>
#include <cmath>
#include <numbers>
#include <utility>

#include "server/store/check.h"

namespace tessera::t_digest {

std::vector<Centroid> Digest::Sorted() const {
  std::vector<Centroid> sorted = *centroids_;
  STORE_CHECK(merged_ <= sorted.size());
  const auto unmerged = sorted.begin() + static_cast<ptrdiff_t>(merged_);
  std::sort(unmerged, sorted.end());
  std::inplace_merge(sorted.begin(), unmerged, sorted.end());
  return sorted;
}

void Digest::Add(Centroid centroid) {
  if (centroids_->size() + 1 >= capacity()) Compress();
  centroid.mean += 0.0;  // -0 would sort as 0 but be stored differently
  centroids_.Edit().push_back(centroid);
  unmerged_weight_ += centroid.weight;
  min_ = std::min(min_, centroid.mean);
  max_ = std::max(max_, centroid.mean);
}

void Digest::Add(const Digest& other) {
  for (const Centroid& centroid : other.Sorted()) Add(centroid);
  min_ = std::min(min_, other.min_);
  max_ = std::max(max_, other.max_);
}

// With the paper's scale function k2, a centroid at quantile q may weigh q * (1 - q) * `scale`.
void Digest::Compress() {
  const double total = weight();
  const double scale = 2 * std::numbers::pi * total * std::log(total) / static_cast<double>(compression_);
  const auto limit = [&](double weight_before) { return weight_before / total * (1 - weight_before / total) * scale; };
  std::vector<Centroid> merged;
  double before = 0;  // the weight in front of the last merged centroid
  for (const Centroid& next : Sorted()) {
    if (!merged.empty()) {
      Centroid& last = merged.back();
      const double joint = last.weight + next.weight;
      if (joint <= limit(before) && joint <= limit(before + joint)) {
        last = {std::lerp(last.mean, next.mean, next.weight / joint) + 0.0, joint};
        continue;
      }
      before += last.weight;
    }
    merged.push_back(next);
  }
  std::sort(merged.begin(), merged.end());  // centroids with equal means have new weights
  merged_ = merged.size();
  centroids_ = CopyOnWrite(std::move(merged));
  merged_weight_ = total;
  unmerged_weight_ = 0;
  ++compressions_;
}

Digest::Statistics Digest::statistics() const {
  return {merged_, centroids_->size() - merged_, static_cast<uint64_t>(merged_weight_),
          static_cast<uint64_t>(unmerged_weight_), compressions_};
}

ModuleValue::SaveSteps Digest::Save() const {
  return [this, sorted = Sorted(), next = size_t{0}](ModulePayload& out) mutable {
    constexpr size_t kNumbersPerStep = 4096;
    if (next == 0) {
      for (const double number : {static_cast<double>(compression_), min_, max_}) out.AddDouble(number);
      for (const uint64_t number : {capacity(), uint64_t{sorted.size()}, uint64_t{0}, compressions_})
        out.AddUnsigned(number);
      for (const double number : {weight(), 0.0}) out.AddDouble(number);
    }
    for (const size_t end = std::min(2 * sorted.size(), next + kNumbersPerStep); next < end; ++next)
      out.AddDouble(next < sorted.size() ? sorted[next].mean : sorted[next - sorted.size()].weight);
    return next < 2 * sorted.size();
  };
}

std::unique_ptr<ModuleValue> Digest::Load(ModulePayload& payload, int /*version*/) {
  const double compression = payload.TakeDouble();
  if (!(compression >= 1 && compression <= kCompressionMax)) return nullptr;
  auto digest = std::make_unique<Digest>(static_cast<uint64_t>(compression));
  const double min = payload.TakeDouble(), max = payload.TakeDouble();
  (void)payload.TakeUnsigned();  // the capacity follows from the compression
  const uint64_t count = payload.TakeUnsigned(), unmerged = payload.TakeUnsigned();
  digest->compressions_ = payload.TakeUnsigned();
  for (int i = 0; i < 2; ++i) (void)payload.TakeDouble();  // the weights follow from the centroids
  if (unmerged != 0 || count > payload.size() / 2) return nullptr;
  if (count == 0) return digest;

  std::vector<Centroid>& centroids = digest->centroids_.Edit();
  centroids.resize(count);
  if (!std::isfinite(min) || !std::isfinite(max) || min > max) return nullptr;
  for (Centroid& centroid : centroids) {
    // Redis's rounding may put a mean just outside of the observations.
    centroid.mean = std::clamp(payload.TakeDouble(), min, max) + 0.0;
    if (std::isnan(centroid.mean)) return nullptr;
  }
  for (Centroid& centroid : centroids) {
    centroid.weight = payload.TakeDouble();
    if (!(centroid.weight >= 1) || centroid.weight != std::floor(centroid.weight)) return nullptr;
    digest->merged_weight_ += centroid.weight;
  }
  if (digest->merged_weight_ > kWeightMax) return nullptr;
  std::sort(centroids.begin(), centroids.end());
  digest->merged_ = count;
  digest->min_ = min;
  digest->max_ = max;
  return digest;
}

}  // namespace tessera::t_digest
