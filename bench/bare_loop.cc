// bench_bare_loop PORT: what the kernel alone takes of a request. It waits, reads and sends as the server does, and
// answers OK to each array of redis-benchmark's without looking into it.
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/net/socket_calls.h"

namespace {

constexpr std::string_view kReply = "+OK\r\n";
constexpr size_t kReadBytes = 64 << 10;

void Watch(int epoll_set, int fd) {
  const int on = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  epoll_event event{.events = EPOLLIN, .data = {.fd = fd}};
  epoll_ctl(epoll_set, EPOLL_CTL_ADD, fd, &event);
}

[[noreturn]] void Serve(int listener) {
  const int epoll_set = epoll_create1(0);
  Watch(epoll_set, listener);
  std::string input(kReadBytes, '\0'), replies;
  for (size_t i = 0; i < kReadBytes; ++i) replies += kReply;
  std::array<epoll_event, 256> ready{};
  std::vector<std::pair<int, size_t>> owed;
  for (;; owed.clear()) {
    const int count = tessera::WaitForEvents(epoll_set, ready.data(), ready.size(), -1);
    for (int i = 0; i < count; ++i) {
      const int fd = ready[i].data.fd;
      if (fd == listener) {
        Watch(epoll_set, accept(listener, nullptr, nullptr));
      } else if (const ssize_t got = tessera::ReceiveBytes(fd, input.data(), input.size()); got > 0) {
        owed.emplace_back(fd, std::count(input.begin(), input.begin() + got, '*'));
      } else {
        close(fd);
      }
    }
    for (const auto& [fd, requests] : owed) tessera::SendBytes(fd, replies.data(), requests * kReply.size());
  }
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) {
    std::fputs("usage: bench_bare_loop PORT\n", stderr);
    return 2;
  }
  const sockaddr_in address{.sin_family = AF_INET,
                            .sin_port = htons(static_cast<uint16_t>(std::stoi(argv[1]))),
                            .sin_addr = {htonl(INADDR_LOOPBACK)}};
  const int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      listen(listener, SOMAXCONN) != 0) {
    std::perror("bench_bare_loop: cannot listen");
    return 1;
  }
  Serve(listener);
}
