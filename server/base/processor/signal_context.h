// Reads the registers that the kernel saves for a signal handler.
#pragma once

#include <ucontext.h>

#include <cstdint>

namespace tessera::processor {

// The address of the instruction that the signal interrupted.
inline uintptr_t InstructionOf(const ucontext_t& context) {
#if defined(__x86_64__)
  return static_cast<uintptr_t>(context.uc_mcontext.gregs[REG_RIP]);
#elif defined(__aarch64__)
  return context.uc_mcontext.pc;
#endif
}

}  // namespace tessera::processor
