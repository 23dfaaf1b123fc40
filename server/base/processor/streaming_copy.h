// Copies to memory that is not in the CPU's cache and will not be read soon.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>

#if defined(__x86_64__)
#include <emmintrin.h>
#endif

namespace tessera::processor {

// Same result as memcpy. On x86-64, non-temporal stores bypass the cache: they neither load the old contents of `to`
// nor evict other data, and take about half the time. arm64 processors detect this pattern by themselves.
inline void StreamingCopy(char* to, const char* from, size_t bytes) {
#if defined(__x86_64__)
  constexpr size_t kLine = 64, kPage = 4096;
  // Only whole cache lines can bypass the cache.
  if (const size_t head = -reinterpret_cast<uintptr_t>(to) % kLine; bytes >= head + kLine) {
    std::memcpy(to, from, head);
    size_t done = head;
    for (; done + kLine <= bytes; done += kLine) {
      // Loads the TLB entry of a later page, for which the stores would otherwise wait.
      if (done % kPage < kLine && done + 4 * kPage < bytes) __builtin_prefetch(to + done + 4 * kPage);
#pragma GCC unroll 4
      for (size_t part = 0; part < kLine; part += sizeof(__m128i))
        _mm_stream_si128(reinterpret_cast<__m128i*>(to + done + part),
                         _mm_loadu_si128(reinterpret_cast<const __m128i*>(from + done + part)));
    }
    _mm_sfence();  // Other threads must see these stores before any later one.
    to += done;
    from += done;
    bytes -= done;
  }
#endif
  std::memcpy(to, from, bytes);
}

}  // namespace tessera::processor
