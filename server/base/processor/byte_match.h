// Compares 16 bytes with one value at once: SSE2 on x86-64, NEON on arm64. Every such processor has them.
#pragma once

#include <cstdint>

#if defined(__x86_64__)
#include <emmintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

namespace tessera::processor {

// Bit i of the result is set if bytes[i] equals `value`. `bytes` must be aligned to 16.
inline uint32_t MatchBytes(const void* bytes, uint8_t value) {
#if defined(__x86_64__)
  const __m128i line = _mm_load_si128(static_cast<const __m128i*>(bytes));
  const __m128i equal = _mm_cmpeq_epi8(line, _mm_set1_epi8(static_cast<char>(value)));
  return static_cast<uint32_t>(_mm_movemask_epi8(equal));
#elif defined(__aarch64__)
  // NEON has no instruction that collects one bit per byte. Each byte keeps only its own bit instead. Bytes i and i + 8
  // then form one 16-bit number, and the sum of these numbers is the mask.
  const uint8x16_t equal = vceqq_u8(vld1q_u8(static_cast<const uint8_t*>(bytes)), vdupq_n_u8(value));
  const uint8x16_t bits = vandq_u8(equal, vreinterpretq_u8_u64(vdupq_n_u64(0x8040201008040201)));
  return vaddvq_u16(vreinterpretq_u16_u8(vzip1q_u8(bits, vextq_u8(bits, bits, 8))));
#endif
}

}  // namespace tessera::processor
