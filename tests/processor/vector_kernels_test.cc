#include "server/base/processor/vector_kernels.h"

#include <gtest/gtest.h>

#include <cmath>
#include <random>
#include <string>

namespace tessera::processor {
namespace {

// Includes the order of additions of AVX-512, for processors that lack it.
std::vector<VectorKernels> KernelsToTest() {
  std::vector<VectorKernels> sets = SupportedVectorKernels();
  sets.push_back(kernels::KernelsOf<kernels::Baseline<kernels::Portable<64>>>("portable, 64 bytes"));
  return sets;
}

template <typename T>
double ValueOf(T element) {
  if constexpr (std::is_arithmetic_v<T>)
    return element;
  else
    return element.value();
}

// Returns a checksum of the results.
template <typename T, typename Draw>
uint64_t CheckKernels(VectorKernels::Pair VectorKernels::* pair, size_t block, Draw draw) {
  std::mt19937 random(1);
  uint64_t checksum = 0;
  for (size_t count = block; count <= 9 * block; count += block) {
    std::string a = " ", b = "   ";  // misaligns the elements
    double dot = 0, distance = 0, magnitude = 0;
    for (size_t i = 0; i < count; ++i) {
      const T x = draw(static_cast<uint32_t>(random())), y = draw(static_cast<uint32_t>(random()));
      a.append(reinterpret_cast<const char*>(&x), sizeof x);
      b.append(reinterpret_cast<const char*>(&y), sizeof y);
      dot += ValueOf(x) * ValueOf(y);
      magnitude += std::abs(ValueOf(x) * ValueOf(y));
      distance += (ValueOf(x) - ValueOf(y)) * (ValueOf(x) - ValueOf(y));
    }
    const auto run = [&](VectorKernel kernel) { return kernel(&a[1], &b[3], count * sizeof(T)); };
    const VectorKernels::Pair portable = KernelsToTest().front().*pair;
    const double tolerance = std::is_integral_v<T> ? 0 : sizeof(T) == 8 ? 1e-14 : 1e-6;
    EXPECT_NEAR(run(portable.dot), dot, magnitude * tolerance);
    EXPECT_NEAR(run(portable.squared_distance), distance, distance * tolerance);
    for (const VectorKernels& set : KernelsToTest()) {
      EXPECT_EQ(run((set.*pair).dot), run(portable.dot)) << set.name << " " << count;
      EXPECT_EQ(run((set.*pair).squared_distance), run(portable.squared_distance)) << set.name << " " << count;
    }
    checksum = checksum * 31 + std::bit_cast<uint64_t>(run(portable.dot));
  }
  return checksum;
}

TEST(VectorKernels, GiveTheSameBitsOnEveryProcessor) {
  using K = VectorKernels;
  const uint64_t checksums[] = {
      CheckKernels<float>(&K::float32, 16, [](uint32_t r) { return static_cast<float>(r / 1e9 - 2); }),
      CheckKernels<double>(&K::float64, 16, [](uint32_t r) { return r / 1e9 - 2; }),
      CheckKernels<Float16>(&K::float16, 16, [](uint32_t r) { return Float16{static_cast<uint16_t>(r & 0xbfff)}; }),
      CheckKernels<Bfloat16>(&K::bfloat16, 16,
                             [](uint32_t r) { return Bfloat16{static_cast<uint16_t>((r & 0x83ff) | 0x3c00)}; }),
      CheckKernels<int8_t>(&K::int8, 32, [](uint32_t r) { return static_cast<int8_t>(r); }),
      CheckKernels<uint8_t>(&K::uint8, 32, [](uint32_t r) { return static_cast<uint8_t>(r); })};
  uint64_t all = 0;
  for (const uint64_t checksum : checksums) all = all * 31 + checksum;
  EXPECT_EQ(all, 8241354868035228721u);  // the same number natively and on arm64
}

TEST(VectorKernels, SplitFloatsGiveTheSameBitsAsWholeOnes) {
  constexpr size_t kCount = 80;
  std::mt19937 random(2);
  float whole[2][kCount];
  uint16_t split[2][2 * kCount];
  for (size_t i = 0; i < 2 * kCount; ++i) {
    const float value = whole[i % 2][i / 2] = static_cast<float>(static_cast<double>(random()) / 1e9 - 2);
    split[i % 2][i / 2] = SplitFloat32::Upper(value);
    split[i % 2][kCount + i / 2] = SplitFloat32::Lower(value);
  }
  const auto run = [](VectorKernel kernel, const auto& pair) {
    return kernel(reinterpret_cast<const char*>(pair[0]), reinterpret_cast<const char*>(pair[1]), 4 * kCount);
  };
  for (const VectorKernels& set : KernelsToTest()) {
    EXPECT_EQ(run(set.split_float32.dot, split), run(set.float32.dot, whole)) << set.name;
    EXPECT_EQ(run(set.split_float32.squared_distance, split), run(set.float32.squared_distance, whole)) << set.name;
  }
}

TEST(VectorKernels, DoNotOverflowOnTheLongestVectors) {
  constexpr size_t kCount = 65536;
  const std::string zeros(kCount, '\0'), ones(kCount, '\xff'), lowest(kCount, '\x80'), highest(kCount, '\x7f');
  for (const VectorKernels& set : KernelsToTest()) {
    SCOPED_TRACE(set.name);
    EXPECT_EQ(set.uint8.dot(ones.data(), ones.data(), kCount), 255.0 * 255 * kCount);
    EXPECT_EQ(set.uint8.squared_distance(ones.data(), zeros.data(), kCount), 255.0 * 255 * kCount);
    EXPECT_EQ(set.int8.dot(lowest.data(), highest.data(), kCount), -128.0 * 127 * kCount);
    EXPECT_EQ(set.int8.squared_distance(lowest.data(), highest.data(), kCount), 255.0 * 255 * kCount);
    EXPECT_EQ(set.differing_bits(ones.data(), lowest.data(), kCount), 7.0 * kCount);
  }
}

}  // namespace
}  // namespace tessera::processor
