// Dot products and squared distances of vectors, with AVX2 or AVX-512 if the processor has them, and with NEON on
// arm64.
//
// All instruction sets give the same bits, because a replica on another processor must build the same graph. Each one
// keeps the same 128 bytes of partial sums, adds them up in the same order, and rounds a product before adding it.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <type_traits>
#include <vector>

#include "server/base/processor/short_floats.h"

#if defined(__x86_64__)
#include <immintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

namespace tessera::processor {

// `bytes` covers a multiple of 16 floating-point elements, of 32 integers, or of 64 bits. Any alignment will do.
using VectorKernel = double (*)(const char* a, const char* b, size_t bytes);

struct VectorKernels {
  struct Pair {
    VectorKernel dot, squared_distance;
  };
  const char* name;
  Pair float32, split_float32, float64, float16, bfloat16, int8, uint8;
  VectorKernel differing_bits;
};

// A vector of floats that holds the upper halves of all elements first, and then the lower halves. The upper halves are
// rounded, so that they can be read alone as bfloat16. The lower halves are therefore signed.
struct SplitFloat32 {
  uint16_t half;
  static float Join(uint16_t upper, int16_t lower) {
    return std::bit_cast<float>((uint32_t{upper} << 16) + static_cast<uint32_t>(lower));
  }
  static uint16_t Upper(float value) { return static_cast<uint16_t>((std::bit_cast<uint32_t>(value) + 0x8000) >> 16); }
  static uint16_t Lower(float value) { return static_cast<uint16_t>(std::bit_cast<uint32_t>(value)); }
};

namespace kernels {

template <typename T, size_t kBytes>
using Lanes [[gnu::vector_size(kBytes)]] = T;

template <typename T>
T Read(const char* at) {
  T value;
  std::memcpy(&value, at, sizeof value);
  return value;
}

// Plain C++ for registers of `kWidth` bytes. An instruction set replaces what the compiler does badly.
// Registers are passed by reference, because the calling convention for them depends on the instruction set.
template <size_t kWidth>
struct Portable {
  static constexpr size_t kBytes = kWidth;

  template <typename T>
  static void Widen(T, const char* at, Lanes<float, kBytes>& out) {
    for (size_t i = 0; i < kBytes / 4; ++i) out[i] = Read<T>(at + 2 * i).value();
  }

  // Wraps around, as the instructions do.
  template <typename T, bool kDistance>
  static uint32_t SumIntegers(const char* a, const char* b, size_t bytes) {
    uint32_t sum = 0;
    for (size_t i = 0; i < bytes; ++i) {
      const int x = +Read<T>(a + i), y = +Read<T>(b + i);
      sum += static_cast<uint32_t>(kDistance ? (x - y) * (x - y) : x * y);
    }
    return sum;
  }
};

// SplitFloat32::Join for a whole register.
template <typename Set>
void JoinHalves(const char* upper, const char* lower, Lanes<float, Set::kBytes>& out) {
  using Words = Lanes<uint32_t, Set::kBytes>;
  using SignedWords = Lanes<int32_t, Set::kBytes>;
  Lanes<float, Set::kBytes> low = {};
  Set::Widen(Bfloat16{}, upper, out);
  Set::Widen(Bfloat16{}, lower, low);
  const Words bits = reinterpret_cast<Words>(out) + reinterpret_cast<Words>(reinterpret_cast<SignedWords>(low) >> 16);
  std::memcpy(&out, &bits, sizeof out);
}

template <typename Set, typename T, bool kDistance>
double SumFloats(const char* a, const char* b, size_t bytes) {
  using Number = std::conditional_t<std::is_same_v<T, double>, double, float>;
  using Register = Lanes<Number, Set::kBytes>;
  constexpr size_t kRegisters = 128 / Set::kBytes, kLanes = Set::kBytes / sizeof(Number), kStep = kLanes * sizeof(T);
  Register sums[kRegisters];
#pragma GCC unroll 8  // keeps the sums in registers
  for (size_t i = 0; i < kRegisters; ++i) sums[i] = Register{};
  if constexpr (std::is_same_v<T, SplitFloat32>) bytes /= 2;
  size_t at = 0;
  const auto add = [&](size_t registers) {
#pragma GCC unroll 8
    for (size_t i = 0; i < registers; ++i, at += kStep) {
      Register x = {}, y = {};
      if constexpr (std::is_same_v<T, Number>) {
        std::memcpy(&x, a + at, sizeof x);
        std::memcpy(&y, b + at, sizeof y);
      } else if constexpr (std::is_same_v<T, SplitFloat32>) {
        JoinHalves<Set>(a + at, a + bytes + at, x);
        JoinHalves<Set>(b + at, b + bytes + at, y);
      } else {
        Set::Widen(T{}, a + at, x);
        Set::Widen(T{}, b + at, y);
      }
      if constexpr (kDistance) x = y = x - y;
      sums[i] += x * y;
    }
  };
  while (at + kRegisters * kStep <= bytes) add(kRegisters);
  if (at < bytes) add(kRegisters / 2);

  // Adds the upper half of the sums to the lower half until one is left.
  Lanes<Number, 16> parts[8];
#pragma GCC unroll 8
  for (size_t i = 0; i < kRegisters; ++i) {
    const Register sum = sums[i];
    std::memcpy(&parts[i * (8 / kRegisters)], &sum, sizeof sum);
  }
  const auto last = ((parts[0] + parts[4]) + (parts[2] + parts[6])) + ((parts[1] + parts[5]) + (parts[3] + parts[7]));
  if constexpr (sizeof(Number) == 8)
    return last[0] + last[1];
  else
    return (last[0] + last[2]) + (last[1] + last[3]);
}

template <typename Set, typename T, bool kDistance>
double Sum(const char* a, const char* b, size_t bytes) {
  if constexpr (std::is_same_v<T, bool>) {
    int count = 0;
    for (size_t at = 0; at < bytes; at += 8) count += std::popcount(Read<uint64_t>(a + at) ^ Read<uint64_t>(b + at));
    return count;
  } else if constexpr (std::is_integral_v<T>) {
    // The sum of 65,536 terms fits into 32 bits.
    using Total = std::conditional_t<std::is_signed_v<T> && !kDistance, int32_t, uint32_t>;
    return static_cast<Total>(Set::template SumIntegers<T, kDistance>(a, b, bytes));
  } else {
    return SumFloats<Set, T, kDistance>(a, b, bytes);
  }
}

// `flatten` compiles everything that a kernel calls for the kernel's instruction set.
template <typename Set>
struct Baseline {
  template <typename T, bool kDistance>
  [[gnu::flatten]] static double Kernel(const char* a, const char* b, size_t bytes) {
    return Sum<Set, T, kDistance>(a, b, bytes);
  }
};

#if defined(__x86_64__)

struct Avx2 {
  static constexpr size_t kBytes = 32;

  [[gnu::target("avx2,f16c")]] static void Widen(Float16, const char* at, Lanes<float, 32>& out) {
    out = _mm256_cvtph_ps(Read<Lanes<long long, 16>>(at));
  }
  [[gnu::target("avx2")]] static void Widen(Bfloat16, const char* at, Lanes<float, 32>& out) {
    out = _mm256_castsi256_ps(_mm256_slli_epi32(_mm256_cvtepu16_epi32(Read<Lanes<long long, 16>>(at)), 16));
  }
  template <typename T, bool kDistance>
  [[gnu::target("avx2")]] static uint32_t SumIntegers(const char* a, const char* b, size_t bytes) {
    Lanes<uint32_t, 32> sums = {};
    for (size_t block = 0; block < bytes; block += 32) {
#pragma GCC unroll 2
      for (size_t half = 0; half < 32; half += 16) {
        const auto p = Read<Lanes<long long, 16>>(a + block + half), q = Read<Lanes<long long, 16>>(b + block + half);
        __m256i x = std::is_signed_v<T> ? _mm256_cvtepi8_epi16(p) : _mm256_cvtepu8_epi16(p);
        __m256i y = std::is_signed_v<T> ? _mm256_cvtepi8_epi16(q) : _mm256_cvtepu8_epi16(q);
        if constexpr (kDistance) x = y = _mm256_sub_epi16(x, y);
        sums += reinterpret_cast<Lanes<uint32_t, 32>>(_mm256_madd_epi16(x, y));
      }
    }
    sums += __builtin_shufflevector(sums, sums, 4, 5, 6, 7, 0, 1, 2, 3);
    sums += __builtin_shufflevector(sums, sums, 2, 3, 0, 1, 6, 7, 4, 5);
    return sums[0] + sums[1];
  }
  template <typename T, bool kDistance>
  [[gnu::target("avx2,f16c,popcnt"), gnu::flatten]] static double Kernel(const char* a, const char* b, size_t bytes) {
    return Sum<Avx2, T, kDistance>(a, b, bytes);
  }
};

// Floating point only. AVX-512 includes fused multiply-add, so callers must be compiled with -ffp-contract=off.
struct Avx512 : Avx2 {
  static constexpr size_t kBytes = 64;

  template <typename T>
  [[gnu::target("avx512f,f16c")]] static void Widen(T type, const char* at, Lanes<float, 64>& out) {
    Lanes<float, 32> low, high;
    Avx2::Widen(type, at, low);
    Avx2::Widen(type, at + 16, high);
    out = __builtin_shufflevector(low, high, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15);
  }
  template <typename T, bool kDistance>
  [[gnu::target("avx512f,f16c,popcnt"), gnu::flatten]] static double Kernel(const char* a, const char* b,
                                                                            size_t bytes) {
    return Sum<Avx512, T, kDistance>(a, b, bytes);
  }
};

#elif defined(__aarch64__)

struct Neon {
  static constexpr size_t kBytes = 16;

  static void Widen(Float16, const char* at, Lanes<float, 16>& out) {
    out = vcvt_f32_f16(vreinterpret_f16_u8(vld1_u8(reinterpret_cast<const uint8_t*>(at))));
  }
  static void Widen(Bfloat16, const char* at, Lanes<float, 16>& out) {
    out = vreinterpretq_f32_u32(vshll_n_u16(vreinterpret_u16_u8(vld1_u8(reinterpret_cast<const uint8_t*>(at))), 16));
  }
  template <typename T, bool kDistance>
  static uint32_t SumIntegers(const char* a, const char* b, size_t bytes) {
    int32x4_t low = vdupq_n_s32(0), high = low;
    const auto widen = [](const char* at) {
      const uint8x8_t narrow = vld1_u8(reinterpret_cast<const uint8_t*>(at));
      return std::is_signed_v<T> ? vmovl_s8(vreinterpret_s8_u8(narrow)) : vreinterpretq_s16_u16(vmovl_u8(narrow));
    };
    for (size_t at = 0; at < bytes; at += 8) {
      int16x8_t x = widen(a + at), y = widen(b + at);
      if constexpr (kDistance) x = y = vsubq_s16(x, y);
      low = vmlal_s16(low, vget_low_s16(x), vget_low_s16(y));
      high = vmlal_high_s16(high, x, y);
    }
    return vaddvq_u32(vaddq_u32(vreinterpretq_u32_s32(low), vreinterpretq_u32_s32(high)));
  }
};

#endif

template <typename Set, typename T>
constexpr VectorKernels::Pair kPair = {Set::template Kernel<T, false>, Set::template Kernel<T, true>};

template <typename Set>
constexpr VectorKernels KernelsOf(const char* name) {
  return {name,
          kPair<Set, float>,
          kPair<Set, SplitFloat32>,
          kPair<Set, double>,
          kPair<Set, Float16>,
          kPair<Set, Bfloat16>,
          kPair<Set, int8_t>,
          kPair<Set, uint8_t>,
          Set::template Kernel<bool, true>};
}

}  // namespace kernels

// The kernels that this processor can run, the fastest last.
inline std::vector<VectorKernels> SupportedVectorKernels() {
  using namespace kernels;
  std::vector<VectorKernels> sets = {KernelsOf<Baseline<Portable<16>>>("portable")};
#if defined(__x86_64__)
  // Every processor with AVX2 also has F16C and POPCNT.
  if (__builtin_cpu_supports("avx2")) sets.push_back(KernelsOf<Avx2>("AVX2"));
  if (__builtin_cpu_supports("avx512f")) sets.push_back(KernelsOf<Avx512>("AVX-512"));
#elif defined(__aarch64__)
  sets.push_back(KernelsOf<Baseline<Neon>>("NEON"));
#endif
  return sets;
}

}  // namespace tessera::processor
