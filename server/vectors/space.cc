#include "server/vectors/space.h"

#include <cassert>

#include "server/base/processor/vector_kernels.h"

namespace tessera::vectors {
namespace {

using processor::SplitFloat32;

constexpr size_t kMinDimensionsToSplit = 128;

const processor::VectorKernels& BestKernels() {
  static const processor::VectorKernels kBest = processor::SupportedVectorKernels().back();
  return kBest;
}

struct Layout {
  uint32_t bits;   // of one element
  uint32_t block;  // the kernels take multiples of this many elements
  processor::VectorKernels::Pair kernels;
};

Layout LayoutOf(Element element) {
  const processor::VectorKernels& best = BestKernels();
  const Layout layouts[] = {{32, 16, best.float32},
                            {64, 16, best.float64},
                            {16, 16, best.float16},
                            {16, 16, best.bfloat16},
                            {8, 32, best.int8},
                            {8, 32, best.uint8},
                            {1, 64, {best.differing_bits, best.differing_bits}}};
  return layouts[static_cast<size_t>(element)];
}

// Rounds to the nearest 16-bit floating-point number with this many bits of fraction.
uint16_t ToShortFloat(double number, int fraction_bits) {
  const int bias = (1 << (14 - fraction_bits)) - 1, infinity = (2 * bias + 1) << fraction_bits;
  if (std::isnan(number)) return 0x7fff;
  int bits = infinity;
  if (std::isfinite(number)) {
    const int exponent = std::max(std::ilogb(number), 1 - bias);
    const auto fraction = static_cast<int>(std::nearbyint(std::ldexp(std::abs(number), fraction_bits - exponent)));
    bits = std::min(infinity, ((exponent + bias - 1) << fraction_bits) + fraction);
  }
  return static_cast<uint16_t>(bits | (std::signbit(number) ? 0x8000 : 0));
}

// Writes whole blocks, padded with zeros. Their fixed length lets the compiler use vector instructions.
void SplitFloats(std::string_view floats, char* upper, char* lower) {
  constexpr size_t kBlock = 16;  // as in LayoutOf
  for (size_t at = 0; at < floats.size(); at += kBlock * sizeof(float)) {
    float values[kBlock] = {};
    if (floats.size() - at >= sizeof values)
      std::memcpy(values, &floats[at], sizeof values);
    else
      std::memcpy(values, &floats[at], floats.size() - at);
    uint16_t uppers[kBlock], lowers[kBlock];
    for (size_t i = 0; i < kBlock; ++i) {
      uppers[i] = SplitFloat32::Upper(values[i]);
      lowers[i] = SplitFloat32::Lower(values[i]);
    }
    std::memcpy(upper + at / 2, uppers, sizeof uppers);
    std::memcpy(lower + at / 2, lowers, sizeof lowers);
  }
}

template <typename T>
T ToInteger(double number) {
  using Limits = std::numeric_limits<T>;
  return std::isnan(number) ? T{}
                            : static_cast<T>(std::clamp<double>(std::round(number), Limits::min(), Limits::max()));
}

}  // namespace

Space::Space(Element element, Metric metric, size_t dimensions)
    : dimensions_(static_cast<uint32_t>(dimensions)), element_(element), metric_(metric) {
  assert(dimensions >= 1 && dimensions <= kMaxDimensions);
  const Layout layout = LayoutOf(element);
  const auto choose = [metric](const auto& pair) { return metric == Metric::kL2 ? pair.squared_distance : pair.dot; };
  estimate_kernel_ = kernel_ = choose(layout.kernels);
  estimate_bytes_ = padded_bytes_ = (dimensions_ + layout.block - 1) / layout.block * layout.block * layout.bits / 8;
  vector_bytes_ = element == Element::kBit ? padded_bytes_ : dimensions_ * layout.bits / 8;
  // Long points stay aligned, so that no load crosses a cache line.
  if (metric == Metric::kCosine && element != Element::kBit) header_bytes_ = padded_bytes_ >= 512 ? 32 : 16;
  if (element == Element::kFloat32 && dimensions >= kMinDimensionsToSplit) {
    kernel_ = choose(BestKernels().split_float32);
    estimate_kernel_ = choose(BestKernels().bfloat16);
    estimate_bytes_ /= 2;
  }
}

std::string Space::FromNumbers(std::span<const double> numbers) const {
  assert(numbers.size() == dimensions_);
  std::string vector(vector_bytes_, '\0');
  for (size_t i = 0; i < numbers.size(); ++i) {
    const auto put = [&](auto value) { std::memcpy(&vector[i * sizeof value], &value, sizeof value); };
    switch (element_) {
      case Element::kFloat32:
        put(static_cast<float>(numbers[i]));
        break;
      case Element::kFloat64:
        put(numbers[i]);
        break;
      case Element::kFloat16:
        put(ToShortFloat(numbers[i], 10));
        break;
      case Element::kBfloat16:
        put(ToShortFloat(numbers[i], 7));
        break;
      case Element::kInt8:
        put(ToInteger<int8_t>(numbers[i]));
        break;
      case Element::kUint8:
        put(ToInteger<uint8_t>(numbers[i]));
        break;
      case Element::kBit:
        vector[i / 8] = static_cast<char>(vector[i / 8] | (numbers[i] > 0 ? 1 << i % 8 : 0));
        break;
    }
  }
  return vector;
}

Point Space::ToPoint(std::string_view vector, std::optional<double> scale) const {
  assert(vector.size() == vector_bytes_);
  Point point(point_bytes(), '\0');
  char* elements = &point[header_bytes_];
  if (estimates()) {
    SplitFloats(vector, elements, elements + estimate_bytes_);
  } else {
    vector.copy(elements, vector_bytes_);
  }
  if (header_bytes_ == 0) return point;
  if (!scale) {
    const double square = kernel_(elements, elements, padded_bytes_);
    scale = square > 0 ? 1 / std::sqrt(square) : 0;
  }
  std::memcpy(point.data(), &*scale, sizeof(double));
  return point;
}

std::string Space::ToVector(std::string_view point) const {
  using processor::kernels::Read;
  assert(point.size() == point_bytes());
  const char* elements = &point[header_bytes_];
  std::string vector(elements, vector_bytes_);
  if (!estimates()) return vector;
  for (size_t i = 0; i < dimensions_; ++i) {
    const float value =
        SplitFloat32::Join(Read<uint16_t>(elements + 2 * i), Read<int16_t>(elements + estimate_bytes_ + 2 * i));
    std::memcpy(&vector[4 * i], &value, 4);
  }
  return vector;
}

}  // namespace tessera::vectors
