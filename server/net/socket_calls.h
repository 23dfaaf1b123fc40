// The system calls that every request takes, made on the spot. Their namesakes in the C library let a thread be
// cancelled meanwhile, for two atomic operations a call; no thread is cancelled here. And the processor mispredicts
// each return from a function that was entered before a system call, so the fewer of those the better.
#pragma once

#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>

#include "server/base/processor/system_call.h"

namespace tessera {

// As syscall(2), whose last two arguments are null.
template <typename Bytes>
[[gnu::always_inline]] inline ssize_t CallSystem(long number, int fd, Bytes* bytes, size_t count, long last) {
  const long result = processor::SystemCall(number, fd, bytes, count, last);
  if (result >= 0) [[likely]]
    return result;
  errno = static_cast<int>(-result);
  return -1;
}

inline ssize_t ReceiveBytes(int fd, char* into, size_t room) { return CallSystem(SYS_recvfrom, fd, into, room, 0); }

inline ssize_t SendBytes(int fd, const void* bytes, size_t count) {
  return CallSystem(SYS_sendto, fd, bytes, count, MSG_NOSIGNAL);
}

inline int WaitForEvents(int epoll_set, epoll_event* events, int room, int timeout_ms) {
  return static_cast<int>(CallSystem(processor::kEpollWait, epoll_set, events, static_cast<size_t>(room), timeout_ms));
}

}  // namespace tessera
