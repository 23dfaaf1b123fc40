// The processor's free-running counter. Reading it takes a few cycles and does not wait for earlier instructions.
#pragma once

#include <cstdint>

namespace tessera::processor {

#if defined(__x86_64__)

inline uint64_t Ticks() { return __builtin_ia32_rdtsc(); }

// An estimate. The time stamp counter runs at the processor's nominal frequency, which is 2 to 4 GHz.
constexpr uint64_t TicksPerMicrosecond() { return 2048; }

#elif defined(__aarch64__)

inline uint64_t Ticks() {
  uint64_t ticks;
  asm volatile("mrs %0, cntvct_el0" : "=r"(ticks));
  return ticks;
}

// An estimate. No constant would do: the generic timer runs at 24 MHz on some machines and at 1 GHz on others.
inline uint64_t TicksPerMicrosecond() {
  uint64_t per_second;
  asm("mrs %0, cntfrq_el0" : "=r"(per_second));
  return per_second >> 20;
}

#endif

}  // namespace tessera::processor
