// Shortens the input of a reflected CRC-64 to 16 bytes with the same checksum, by carry-less multiplication: PCLMULQDQ
// on x86-64, and PMULL on arm64.
//
// A CRC is the remainder of a polynomial division. So a block can be dropped if it is multiplied by the remainder of
// x^distance, and added to the block at that distance.
#pragma once

#include <array>
#include <bit>
#include <cassert>
#include <cstdint>
#include <cstring>
#include <string_view>

#if defined(__x86_64__)
#include <wmmintrin.h>
#define TESSERA_CARRYLESS gnu::target("pclmul")
#elif defined(__aarch64__)
#include <arm_neon.h>
#include <sys/auxv.h>
#if defined(__clang__)
#define TESSERA_CARRYLESS gnu::target("aes")
#else
#define TESSERA_CARRYLESS gnu::target("+crypto")
#endif
#endif

namespace tessera::persistence {

using CrcBlock [[gnu::vector_size(16)]] = uint64_t;
inline constexpr size_t kCrcFoldingBytesMin = 4 * sizeof(CrcBlock);

#if defined(__x86_64__)

inline bool CanFoldCrc() { return __builtin_cpu_supports("pclmul"); }

[[TESSERA_CARRYLESS]] inline CrcBlock SumOfProducts(CrcBlock a, CrcBlock b) {
  const auto x = reinterpret_cast<__m128i>(a), y = reinterpret_cast<__m128i>(b);
  return reinterpret_cast<CrcBlock>(_mm_clmulepi64_si128(x, y, 0x00) ^ _mm_clmulepi64_si128(x, y, 0x11));
}

#elif defined(__aarch64__)

inline bool CanFoldCrc() { return (getauxval(AT_HWCAP) & HWCAP_PMULL) != 0; }

[[TESSERA_CARRYLESS]] inline CrcBlock SumOfProducts(CrcBlock a, CrcBlock b) {
  return vreinterpretq_u64_p128(vmull_p64(a[0], b[0])) ^ vreinterpretq_u64_p128(vmull_p64(a[1], b[1]));
}

#endif

// The remainder of x^(bits - 1). A product of reflected numbers gains the missing x.
constexpr uint64_t FoldingFactor(uint64_t polynomial, int bits) {
  uint64_t remainder = uint64_t{1} << 63;
  for (int i = 1; i < bits; ++i) remainder = remainder >> 1 ^ ((remainder & 1) != 0 ? polynomial : 0);
  return remainder;
}

// Takes the whole blocks off `bytes`. The checksum of the result, begun with 0, equals theirs, begun with `crc`.
template <uint64_t kPolynomial>
[[TESSERA_CARRYLESS]] std::array<char, sizeof(CrcBlock)> FoldCrc(uint64_t crc, std::string_view& bytes) {
  assert(bytes.size() >= kCrcFoldingBytesMin);
  constexpr CrcBlock kOneAhead = {FoldingFactor(kPolynomial, 128 + 64), FoldingFactor(kPolynomial, 128)};
  constexpr CrcBlock kFourAhead = {FoldingFactor(kPolynomial, 512 + 64), FoldingFactor(kPolynomial, 512)};
  std::string_view rest = bytes;
  const auto take = [&rest] {
    CrcBlock block;
    std::memcpy(&block, rest.data(), sizeof block);
    rest.remove_prefix(sizeof block);
    return block;
  };
  // Four sums, so that the multiplications need not wait for each other.
  CrcBlock sums[] = {take() ^ CrcBlock{crc, 0}, take(), take(), take()};
  static_assert(sizeof sums == kCrcFoldingBytesMin);
  while (rest.size() >= kCrcFoldingBytesMin) {
#pragma GCC unroll 4
    for (CrcBlock& sum : sums) sum = SumOfProducts(sum, kFourAhead) ^ take();
  }
  CrcBlock total = {};
#pragma GCC unroll 4
  for (const CrcBlock& sum : sums) total = SumOfProducts(total, kOneAhead) ^ sum;
  while (rest.size() >= sizeof total) total = SumOfProducts(total, kOneAhead) ^ take();
  bytes = rest;
  return std::bit_cast<std::array<char, sizeof total>>(total);
}

#undef TESSERA_CARRYLESS

}  // namespace tessera::persistence
