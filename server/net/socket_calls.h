// The system calls that every request takes, made on the spot. Their namesakes in the C library let a thread be
// cancelled meanwhile, for two atomic operations a call; no thread is cancelled here. And the processor mispredicts
// each return from a function that was entered before a system call, so the fewer of those the better.
#pragma once

#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>

namespace tessera {

// As syscall(2), whose last two arguments are null.
template <typename Bytes>
[[gnu::always_inline]] inline ssize_t CallSystem(long number, int fd, Bytes* bytes, size_t count, long last) {
  register long fourth asm("r10") = last;
  register long fifth asm("r8") = 0;
  register long sixth asm("r9") = 0;
  asm volatile("syscall"
               : "+a"(number)
               : "D"(long{fd}), "S"(bytes), "d"(count), "r"(fourth), "r"(fifth), "r"(sixth)
               : "rcx", "r11", "memory");
  if (number >= 0) [[likely]]
    return number;
  errno = static_cast<int>(-number);
  return -1;
}

inline ssize_t ReceiveBytes(int fd, char* into, size_t room) { return CallSystem(SYS_recvfrom, fd, into, room, 0); }

inline ssize_t SendBytes(int fd, const void* bytes, size_t count) {
  return CallSystem(SYS_sendto, fd, bytes, count, MSG_NOSIGNAL);
}

inline int WaitForEvents(int epoll_set, epoll_event* events, int room, int timeout_ms) {
  return static_cast<int>(CallSystem(SYS_epoll_wait, epoll_set, events, static_cast<size_t>(room), timeout_ms));
}

}  // namespace tessera
