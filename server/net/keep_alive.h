// TCP keepalive, which detects a peer that has vanished without closing its connection.
#pragma once

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstdint>

namespace tessera {

inline void SetKeepAlive(int fd, int seconds) {
  // Linux rejects longer times, and would keep its default of two hours.
  constexpr int kSecondsMax = 32767;
  seconds = std::min(seconds, kSecondsMax);
  const int one = 1;
  const int third = std::max(1, seconds / 3);
  const int probes = 3;
  setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof one);
  setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &seconds, sizeof seconds);
  setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &third, sizeof third);
  setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
}

// The connection fails when the peer's kernel has acknowledged nothing for about this long, also while it is idle.
inline void SetSilenceTimeout(int fd, int64_t timeout_ms) {
  const int user_timeout = static_cast<int>(std::min<int64_t>(timeout_ms, INT32_MAX));
  SetKeepAlive(fd, std::max(1, user_timeout / 2000));
  setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &user_timeout, sizeof user_timeout);
}

}  // namespace tessera
