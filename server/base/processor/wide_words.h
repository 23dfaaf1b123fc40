// Runs a loop of bitwise operations with the widest words that the processor has: 32 bytes with AVX2, and otherwise
// the 16 bytes that every x86-64 and arm64 has.
#pragma once

#include <cstdint>

namespace tessera::processor {

using Word16 [[gnu::vector_size(16)]] = uint64_t;

#if defined(__x86_64__)
using Word32 [[gnu::vector_size(32)]] = uint64_t;

template <typename Loop>
[[gnu::target("avx2"), gnu::flatten]] auto WithAvx2(const Loop& loop) {
  return loop.template operator()<Word32>();
}
#endif

// Calls `loop<Word>()`. The loop must pass words only by reference, because their registers differ between processors.
template <typename Loop>
auto WithWidestWords(const Loop& loop) {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("avx2")) return WithAvx2(loop);
#endif
  return loop.template operator()<Word16>();
}

}  // namespace tessera::processor
