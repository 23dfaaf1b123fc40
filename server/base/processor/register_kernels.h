// Loops over the registers of a HyperLogLog, with AVX2 on x86-64 if the processor has it, and with NEON on arm64.
//
// Packed registers have six bits each, the lowest first, so four of them fill three bytes. Unpacked ones have a byte
// each. Every count is a multiple of four.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#if defined(__x86_64__)
#include <immintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

namespace tessera::processor {

struct RegisterKernels {
  // Raises each register to its packed counterpart.
  void (*merge)(uint8_t* registers, const uint8_t* packed, size_t count);
  void (*pack)(const uint8_t* registers, uint8_t* packed, size_t count);
  // Adds the number of registers of each value to `histogram`, which has 64 entries.
  void (*tally)(const uint8_t* registers, uint32_t* histogram, size_t count);
};

struct ScalarRegisters {
  static void Merge(uint8_t* registers, const uint8_t* packed, size_t count) {
    for (; count > 0; count -= 4, packed += 3) {
      const auto four = static_cast<uint32_t>(packed[0] | packed[1] << 8 | packed[2] << 16);
      for (int i = 0; i < 4; ++i, ++registers) *registers = std::max<uint8_t>(*registers, four >> (6 * i) & 63);
    }
  }
  static void Pack(const uint8_t* registers, uint8_t* packed, size_t count) {
    for (; count > 0; count -= 4, registers += 4) {
      const int four = registers[0] | registers[1] << 6 | registers[2] << 12 | registers[3] << 18;
      for (int i = 0; i < 3; ++i) *packed++ = static_cast<uint8_t>(four >> (8 * i));
    }
  }
  static void Tally(const uint8_t* registers, uint32_t* histogram, size_t count) {
    for (size_t i = 0; i < count; ++i) ++histogram[registers[i]];
  }
};

// The registers of a block have few different values, so Tally counts one value after the other until none is left.
inline constexpr size_t kTallyBlock = 1024;

#if defined(__x86_64__)

struct VectorRegisters {
  static bool IsSupported() { return __builtin_cpu_supports("avx2"); }

  // A step takes 32 registers, but touches the packed bytes of up to 40.
  static constexpr size_t kReach = 40;

  [[gnu::target("avx2")]] static void Merge(uint8_t* registers, const uint8_t* packed, size_t count) {
    // Each word of 16 bits gets the two bytes that hold two registers.
    const __m256i spread =
        _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 1, 2, 3, 4, 4, 5, 6, 7, 7, 8, 9, 10, 10, 11));
    for (; count >= kReach; count -= 32, registers += 32, packed += 24) {
      const __m256i bytes =
          _mm256_loadu2_m128i(reinterpret_cast<const __m128i*>(packed + 12), reinterpret_cast<const __m128i*>(packed));
      // The multiplication moves the two registers of every word to its upper 12 bits.
      const __m256i pairs = _mm256_mullo_epi16(_mm256_shuffle_epi8(bytes, spread), _mm256_set1_epi32(0x0001'0010));
      const __m256i first = _mm256_srli_epi16(pairs, 4) & _mm256_set1_epi16(0x003f);
      const __m256i second = _mm256_srli_epi16(pairs, 2) & _mm256_set1_epi16(0x3f00);
      auto* const place = reinterpret_cast<__m256i*>(registers);
      _mm256_storeu_si256(place, _mm256_max_epu8(_mm256_loadu_si256(place), first | second));
    }
    ScalarRegisters::Merge(registers, packed, count);
  }

  [[gnu::target("avx2")]] static void Pack(const uint8_t* registers, uint8_t* packed, size_t count) {
    const __m256i close_gaps =
        _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, 0, 0, 0, 0));
    for (; count >= kReach; count -= 32, registers += 32, packed += 24) {
      const __m256i single = _mm256_loadu_si256(reinterpret_cast<const __m256i*>(registers));
      const __m256i pairs = _mm256_maddubs_epi16(single, _mm256_set1_epi16(0x4001));
      const __m256i bytes = _mm256_shuffle_epi8(_mm256_madd_epi16(pairs, _mm256_set1_epi32(0x1000'0001)), close_gaps);
      _mm_storeu_si128(reinterpret_cast<__m128i*>(packed), _mm256_castsi256_si128(bytes));
      _mm_storeu_si128(reinterpret_cast<__m128i*>(packed + 12), _mm256_extracti128_si256(bytes, 1));
    }
    ScalarRegisters::Pack(registers, packed, count);
  }

  [[gnu::target("avx2")]] static uint32_t CountInBlock(const uint8_t* block, uint8_t value) {
    const __m256i wanted = _mm256_set1_epi8(static_cast<char>(value));
    __m256i counts = _mm256_setzero_si256();
#pragma GCC unroll 8
    for (size_t i = 0; i < kTallyBlock; i += 32) {
      const __m256i some = _mm256_loadu_si256(reinterpret_cast<const __m256i*>(block + i));
      counts = _mm256_sub_epi8(counts, _mm256_cmpeq_epi8(some, wanted));
    }
    const __m256i sums = _mm256_sad_epu8(counts, _mm256_setzero_si256());
    return static_cast<uint32_t>(sums[0] + sums[1] + sums[2] + sums[3]);
  }
};

#elif defined(__aarch64__)

struct VectorRegisters {
  static bool IsSupported() { return true; }

  static void Merge(uint8_t* registers, const uint8_t* packed, size_t count) {
    for (; count >= 64; count -= 64, registers += 64, packed += 48) {
      const uint8x16x3_t bytes = vld3q_u8(packed);
      uint8x16x4_t four = vld4q_u8(registers);
      four.val[0] = vmaxq_u8(four.val[0], bytes.val[0] & 63);
      four.val[1] = vmaxq_u8(four.val[1], (bytes.val[0] >> 6 | bytes.val[1] << 2) & 63);
      four.val[2] = vmaxq_u8(four.val[2], (bytes.val[1] >> 4 | bytes.val[2] << 4) & 63);
      four.val[3] = vmaxq_u8(four.val[3], bytes.val[2] >> 2);
      vst4q_u8(registers, four);
    }
    ScalarRegisters::Merge(registers, packed, count);
  }

  static void Pack(const uint8_t* registers, uint8_t* packed, size_t count) {
    for (; count >= 64; count -= 64, registers += 64, packed += 48) {
      const uint8x16x4_t four = vld4q_u8(registers);
      const uint8x16x3_t bytes = {
          {four.val[0] | four.val[1] << 6, four.val[1] >> 2 | four.val[2] << 4, four.val[2] >> 4 | four.val[3] << 2}};
      vst3q_u8(packed, bytes);
    }
    ScalarRegisters::Pack(registers, packed, count);
  }

  static uint32_t CountInBlock(const uint8_t* block, uint8_t value) {
    uint8x16_t counts = vdupq_n_u8(0);
    for (size_t i = 0; i < kTallyBlock; i += 16) counts -= vceqq_u8(vld1q_u8(block + i), vdupq_n_u8(value));
    return vaddlvq_u8(counts);
  }
};

#endif

inline void TallyByVectors(const uint8_t* registers, uint32_t* histogram, size_t count) {
  for (; count >= kTallyBlock; count -= kTallyBlock, registers += kTallyBlock) {
    size_t left = kTallyBlock;
    for (uint8_t value = 0; left > 0; ++value) {
      const uint32_t found = VectorRegisters::CountInBlock(registers, value);
      histogram[value] += found;
      left -= found;
    }
  }
  ScalarRegisters::Tally(registers, histogram, count);
}

inline RegisterKernels FastestRegisterKernels() {
  if (VectorRegisters::IsSupported()) return {VectorRegisters::Merge, VectorRegisters::Pack, TallyByVectors};
  return {ScalarRegisters::Merge, ScalarRegisters::Pack, ScalarRegisters::Tally};
}

}  // namespace tessera::processor
