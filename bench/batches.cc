// batches PORT CLIENTS MILLISECONDS PIPELINE set|get|set-wait
//
// A load generator whose clients each send a batch of commands and wait for all replies. With `set-wait` a batch ends
// with WAIT 1 0, which redis-benchmark cannot send. Prints the number of SETs or GETs that were answered.
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

namespace {

constexpr int kKeys = 100'000;

struct Client {
  int fd = -1;
  int64_t lines_awaited = 0;
};

[[noreturn]] void Fail(std::string_view why) {
  std::fprintf(stderr, "batches: %.*s\n", static_cast<int>(why.size()), why.data());
  std::exit(1);
}

int Connect(int port) {
  const int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  if (connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) Fail("cannot connect");
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  return fd;
}

// GET needs the keys that SET has written: each of its replies must have two lines.
std::vector<std::string> MakeBatches(int pipeline, std::string_view mode) {
  std::vector<std::string> batches(static_cast<size_t>(kKeys / pipeline));
  int key = kKeys;
  for (std::string& batch : batches) {
    for (int i = 0; i < pipeline; ++i) {
      const std::string name = "$10\r\nkey:" + std::to_string(key++) + "\r\n";
      batch += mode == "get" ? "*2\r\n$3\r\nGET\r\n" + name : "*3\r\n$3\r\nSET\r\n" + name + "$3\r\nxxx\r\n";
    }
    if (mode == "set-wait") batch += "*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n";
  }
  return batches;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 6) Fail("usage: batches PORT CLIENTS MILLISECONDS PIPELINE set|get|set-wait");
  const auto number = [argv](int i) { return std::max(1, static_cast<int>(std::strtol(argv[i], nullptr, 10))); };
  const int pipeline = std::min(number(4), kKeys);
  const std::string_view mode = argv[5];
  const std::vector<std::string> batches = MakeBatches(pipeline, mode);
  size_t sent = 0;
  const auto send_batch = [&](Client& client) {
    const std::string& batch = batches[sent++ % batches.size()];
    if (write(client.fd, batch.data(), batch.size()) != std::ssize(batch)) Fail("cannot send");
    client.lines_awaited = mode == "get" ? 2 * pipeline : pipeline + (mode == "set-wait" ? 1 : 0);
  };
  const int poller = epoll_create1(0);
  std::vector<Client> clients(static_cast<size_t>(number(2)));
  for (Client& client : clients) {
    client.fd = Connect(number(1));
    epoll_event event = {.events = EPOLLIN, .data = {.ptr = &client}};
    epoll_ctl(poller, EPOLL_CTL_ADD, client.fd, &event);
  }
  const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(number(3));
  for (Client& client : clients) send_batch(client);
  std::array<epoll_event, 64> events{};
  std::array<char, 1 << 16> buffer{};
  while (std::chrono::steady_clock::now() < end) {
    const int ready = epoll_wait(poller, events.data(), events.size(), 100);
    for (int i = 0; i < ready; ++i) {
      Client& client = *static_cast<Client*>(events[static_cast<size_t>(i)].data.ptr);
      const ssize_t got = read(client.fd, buffer.data(), buffer.size());
      if (got <= 0) Fail("the connection was closed");
      const std::string_view replies(buffer.data(), static_cast<size_t>(got));
      if (replies.find('-') != std::string_view::npos) Fail(replies.substr(0, 200));
      client.lines_awaited -= std::ranges::count(replies, '\n');
      if (client.lines_awaited == 0) send_batch(client);
    }
  }
  std::printf("%zu\n", (sent - clients.size()) * static_cast<size_t>(pipeline));
}
