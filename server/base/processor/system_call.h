// Enters the kernel without the C library. server/net/socket_calls.h explains why.
#pragma once

#include <sys/syscall.h>

#include <cstddef>

namespace tessera::processor {

// Makes a system call whose fifth and sixth arguments are null. Returns the result, or the negated error number.
[[gnu::always_inline]] inline long SystemCall(long number, int fd, const void* bytes, size_t count, long last) {
#if defined(__x86_64__)
  register long fourth asm("r10") = last;
  register long fifth asm("r8") = 0;
  register long sixth asm("r9") = 0;
  asm volatile("syscall"
               : "+a"(number)
               : "D"(long{fd}), "S"(bytes), "d"(count), "r"(fourth), "r"(fifth), "r"(sixth)
               : "rcx", "r11", "memory");
  return number;
#elif defined(__aarch64__)
  register long call asm("x8") = number;
  register long first_and_result asm("x0") = fd;
  register const void* second asm("x1") = bytes;
  register size_t third asm("x2") = count;
  register long fourth asm("x3") = last;
  register long fifth asm("x4") = 0;
  register long sixth asm("x5") = 0;
  asm volatile("svc 0"
               : "+r"(first_and_result)
               : "r"(call), "r"(second), "r"(third), "r"(fourth), "r"(fifth), "r"(sixth)
               : "memory");
  return first_and_result;
#endif
}

#if defined(__x86_64__)
inline constexpr long kEpollWait = SYS_epoll_wait;
#elif defined(__aarch64__)
// arm64 has no epoll_wait. epoll_pwait does the same when its fifth argument, the signal mask, is null.
inline constexpr long kEpollWait = SYS_epoll_pwait;
#endif

}  // namespace tessera::processor
