// Asks the processor for a cache line that will be read soon. The address need not be valid.
#pragma once

namespace tessera::store {

inline void PrefetchLine(const void* address) {
  __builtin_prefetch(address);
  // GCC takes a function that only prefetches for one without effect, and drops its calls. This is an effect.
  asm volatile("");
}

}  // namespace tessera::store
