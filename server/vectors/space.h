// The element type, metric and dimension of some vectors, and the distance between two of them.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstring>
#include <limits>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace tessera::vectors {

enum class Element : uint8_t { kFloat32, kFloat64, kFloat16, kBfloat16, kInt8, kUint8, kBit };

// The squared Euclidean distance, 1 minus the dot product, or 1 minus the cosine. For bits, kL2 is the number of bits
// that differ, and the other two read the bits as signs and give 1 minus the cosine.
enum class Metric : uint8_t { kL2, kInnerProduct, kCosine };

// A vector in the form that Space::Distance reads: for kCosine a factor that scales it to length 1, then the elements
// and padding.
using Point = std::string;

class Space {
 public:
  static constexpr size_t kMaxDimensions = 65536;

  Space(Element element, Metric metric, size_t dimensions);

  Element element() const { return element_; }
  Metric metric() const { return metric_; }
  size_t dimensions() const { return dimensions_; }
  // Bits come in 64-bit words.
  size_t vector_bytes() const { return vector_bytes_; }
  size_t point_bytes() const { return header_bytes_ + padded_bytes_; }

  // Takes dimensions() numbers. Rounds to the element type, and clamps integers. A positive number sets a bit.
  std::string FromNumbers(std::span<const double> numbers) const;
  // Takes vector_bytes() bytes. For kCosine, `scale` replaces the factor that would be computed from the vector.
  Point ToPoint(std::string_view vector, std::optional<double> scale = {}) const;
  // The inverse of ToPoint().
  std::string ToVector(std::string_view point) const;

  // Symmetric, never NaN, and equal on all processors. It has the precision of a float unless the elements are doubles.
  double Distance(const char* point, const char* other) const {
    return Finish(kernel_(point + header_bytes_, other + header_bytes_, padded_bytes_), point, other);
  }

  // A walk through a graph waits for memory most of the time. Long float32 vectors are therefore stored as two halves,
  // of which Estimate() reads only the one with the 8 most significant bits of precision. For other vectors it equals
  // Distance().
  bool estimates() const { return estimate_bytes_ != padded_bytes_; }
  size_t estimate_bytes() const { return header_bytes_ + estimate_bytes_; }  // from the start of a point
  double Estimate(const char* point, const char* other) const {
    return Finish(estimate_kernel_(point + header_bytes_, other + header_bytes_, estimate_bytes_), point, other);
  }

 private:
  using Kernel = double (*)(const char*, const char*, size_t);

  double Finish(double sum, const char* point, const char* other) const {
    if (metric_ != Metric::kL2) {
      if (element_ == Element::kBit) return Round(sum * 2 / dimensions_);
      if (metric_ == Metric::kCosine) sum = std::clamp(Round(sum * (Scale(point) * Scale(other))), -1.0, 1.0);
      sum = 1 - sum;
    }
    return std::isnan(sum) ? std::numeric_limits<double>::infinity() : Round(sum);
  }
  double Round(double value) const { return element_ == Element::kFloat64 ? value : static_cast<float>(value); }
  static double Scale(const char* point) {
    double scale;
    std::memcpy(&scale, point, sizeof scale);
    return scale;
  }

  Kernel kernel_ = nullptr, estimate_kernel_ = nullptr;
  uint32_t dimensions_, vector_bytes_ = 0, header_bytes_ = 0, padded_bytes_ = 0, estimate_bytes_ = 0;
  Element element_;
  Metric metric_;
};

}  // namespace tessera::vectors
