// Counts the set bits of a long run of bytes: with AVX2 or POPCNT on x86-64 if the processor has them, and with NEON on
// arm64.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>

#if defined(__x86_64__)
#include <immintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

namespace tessera::processor {

// Always inlined, so that it uses the instructions that its caller is compiled for. It keeps four sums, so that the
// additions need not wait for each other.
[[gnu::always_inline]] inline uint64_t CountBitsByWord(const char* at, size_t size) {
  uint64_t sums[4] = {};
  uint64_t word;
  for (; size >= 32; at += 32, size -= 32) {
#pragma GCC unroll 4  // keeps the sums in registers
    for (int i = 0; i < 4; ++i) {
      std::memcpy(&word, at + 8 * i, 8);
      sums[i] += static_cast<uint64_t>(__builtin_popcountll(word));
    }
  }
  for (; size >= 8; at += 8, size -= 8) {
    std::memcpy(&word, at, 8);
    sums[0] += static_cast<uint64_t>(__builtin_popcountll(word));
  }
  uint64_t rest = 0;
  std::memcpy(&rest, at, size);
  return sums[0] + sums[1] + sums[2] + sums[3] + static_cast<uint64_t>(__builtin_popcountll(rest));
}

#if defined(__x86_64__)

[[gnu::target("popcnt")]] inline uint64_t CountBitsWithPopcnt(const char* at, size_t size) {
  return CountBitsByWord(at, size);
}

// Looks up the count of each half of a byte.
[[gnu::target("avx2,popcnt")]] inline uint64_t CountBitsWithAvx2(const char* at, size_t size) {
  constexpr size_t kStep = 256, kLineBytes = 64;
  constexpr size_t kAheadBytes = 2048;  // the processor itself does not prefetch across pages
  const __m256i table = _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4));
  const __m256i half = _mm256_set1_epi8(0x0f), zero = _mm256_setzero_si256();
  __m256i sums = zero;
  for (; size >= kStep; at += kStep, size -= kStep) {
    __m256i counts = zero;
#pragma GCC unroll 8
    for (size_t i = 0; i < kStep; i += sizeof(__m256i)) {
      if (i % kLineBytes == 0 && size > kAheadBytes + kStep) __builtin_prefetch(at + kAheadBytes + i);
      const __m256i bytes = _mm256_loadu_si256(reinterpret_cast<const __m256i*>(at + i));
      counts = _mm256_add_epi8(counts, _mm256_shuffle_epi8(table, bytes & half));
      counts = _mm256_add_epi8(counts, _mm256_shuffle_epi8(table, _mm256_srli_epi16(bytes, 4) & half));
    }
    sums += _mm256_sad_epu8(counts, zero);
  }
  return static_cast<uint64_t>(sums[0] + sums[1] + sums[2] + sums[3]) + CountBitsByWord(at, size);
}

inline uint64_t CountBits(const char* at, size_t size) {
  if (__builtin_cpu_supports("avx2")) return CountBitsWithAvx2(at, size);
  return __builtin_cpu_supports("popcnt") ? CountBitsWithPopcnt(at, size) : CountBitsByWord(at, size);
}

#elif defined(__aarch64__)

inline uint64_t CountBits(const char* at, size_t size) {
  uint64_t sum = 0;
  for (; size >= 64; at += 64, size -= 64) {
    const auto count = [at](int i) { return vcntq_u8(vld1q_u8(reinterpret_cast<const uint8_t*>(at) + 16 * i)); };
    sum += vaddlvq_u8(vaddq_u8(vaddq_u8(count(0), count(1)), vaddq_u8(count(2), count(3))));  // at most 32 per lane
  }
  return sum + CountBitsByWord(at, size);
}

#endif

}  // namespace tessera::processor
