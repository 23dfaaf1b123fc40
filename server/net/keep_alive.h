// TCP keepalive, which detects a peer that has vanished without closing its connection.
#pragma once

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>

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

}  // namespace tessera
