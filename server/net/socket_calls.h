// The system calls that every request takes. Their namesakes in the C library let a thread be cancelled meanwhile, for
// two atomic operations a call. No thread is cancelled here.
#pragma once

#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstddef>

namespace tessera {

inline ssize_t ReceiveBytes(int fd, char* into, size_t room) {
  return syscall(SYS_recvfrom, fd, into, room, 0, nullptr, nullptr);
}

inline ssize_t SendBytes(int fd, const void* bytes, size_t count) {
  return syscall(SYS_sendto, fd, bytes, count, MSG_NOSIGNAL, nullptr, 0);
}

inline int WaitForEvents(int epoll_set, epoll_event* events, int room, int timeout_ms) {
  return static_cast<int>(syscall(SYS_epoll_wait, epoll_set, events, room, timeout_ms));
}

}  // namespace tessera
