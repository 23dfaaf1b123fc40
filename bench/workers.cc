// workers IP PORT WORKERS MILLISECONDS (REPLIES REQUESTS)...
//
// A load generator whose workers each repeat a cycle of round trips. A round trip sends REQUESTS, which are in RESP,
// and waits for that many REPLIES. In the requests, ########## becomes a new job ID of ten digits, and @@@@@@@@@@ the
// ID in the worker's last bulk reply. An error or a null reply ends the program. Prints the cycles and the seconds
// taken.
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

#include "protocol/resp_reply.h"

namespace {

using tessera::protocol::Reply;
using tessera::protocol::ReplyParser;
using Clock = std::chrono::steady_clock;

constexpr std::string_view kNewId = "##########", kReceivedId = "@@@@@@@@@@";
constexpr int kPatienceMs = 30'000;

struct RoundTrip {
  int replies;
  std::string requests;
};

[[noreturn]] void Fail(std::string_view why) {
  std::fprintf(stderr, "workers: %.*s\n", static_cast<int>(why.size()), why.data());
  std::exit(1);
}

int Connect(const char* ip, int port) {
  const int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(port));
  if (inet_pton(AF_INET, ip, &address.sin_addr) != 1) Fail("not an IPv4 address");
  if (connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) Fail("cannot connect");
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  return fd;
}

void ReplaceAll(std::string& text, std::string_view mark, std::string_view id) {
  for (size_t at = text.find(mark); at != text.npos; at = text.find(mark, at)) {
    if (id.size() != mark.size()) Fail("no reply has had a job ID");
    text.replace(at, mark.size(), id);
  }
}

void CheckReply(const Reply& reply) {
  if (reply.IsError() || reply.IsNull()) Fail(reply.DebugText());
  for (const Reply& element : reply.elements) CheckReply(element);
}

struct Worker {
  void Send(const std::vector<RoundTrip>& cycle, int64_t new_id) {
    const RoundTrip& trip = cycle[trips++ % cycle.size()];
    std::string bytes = trip.requests;
    ReplaceAll(bytes, kNewId, std::to_string(new_id));
    ReplaceAll(bytes, kReceivedId, received_id);
    if (write(fd, bytes.data(), bytes.size()) != std::ssize(bytes)) Fail("cannot send");
    awaited = trip.replies;
  }

  void Receive() {
    std::array<char, 4096> buffer{};
    const ssize_t got = read(fd, buffer.data(), buffer.size());
    if (got <= 0) Fail("the connection was closed");
    input.append(buffer.data(), static_cast<size_t>(got));
    for (; awaited > 0; --awaited) {
      Reply reply;
      size_t consumed = 0;
      const ReplyParser::Status status = parser.Parse(input, consumed, reply);
      input.erase(0, consumed);
      if (status == ReplyParser::Status::kNeedMore) return;
      if (status == ReplyParser::Status::kError) Fail("a reply is malformed");
      CheckReply(reply);
      const size_t digit = reply.text.find_first_of("123456789");
      if (reply.type == Reply::Type::kBulk && digit != std::string::npos)
        received_id = reply.text.substr(digit, kReceivedId.size());
    }
  }

  int fd = -1, awaited = 0;
  size_t trips = 0;
  std::string input, received_id;
  ReplyParser parser;
};

}  // namespace

int main(int argc, char** argv) {
  if (argc < 7 || argc % 2 == 0) Fail("usage: workers IP PORT WORKERS MILLISECONDS (REPLIES REQUESTS)...");
  const auto number = [argv](int i) { return std::max(1, static_cast<int>(std::strtol(argv[i], nullptr, 10))); };
  std::vector<RoundTrip> cycle;
  for (int i = 5; i < argc; i += 2) cycle.push_back({number(i), argv[i + 1]});
  const int poller = epoll_create1(0);
  std::vector<Worker> workers(static_cast<size_t>(number(3)));
  for (Worker& worker : workers) {
    worker.fd = Connect(argv[1], number(2));
    epoll_event event = {.events = EPOLLIN, .data = {.ptr = &worker}};
    epoll_ctl(poller, EPOLL_CTL_ADD, worker.fd, &event);
  }
  const auto begin = Clock::now(), end = begin + std::chrono::milliseconds(number(4));
  int64_t last_id = 1'000'000'000;
  for (Worker& worker : workers) worker.Send(cycle, ++last_id);
  std::array<epoll_event, 64> events{};
  size_t cycles = 0;
  for (size_t working = workers.size(); working > 0;) {
    const int ready = epoll_wait(poller, events.data(), events.size(), kPatienceMs);
    if (ready == 0) Fail("the server does not reply");
    for (int i = 0; i < ready; ++i) {
      Worker& worker = *static_cast<Worker*>(events[static_cast<size_t>(i)].data.ptr);
      worker.Receive();
      if (worker.awaited > 0) continue;
      if (worker.trips % cycle.size() == 0 && Clock::now() >= end) {
        cycles += worker.trips / cycle.size();
        --working;
      } else {
        worker.Send(cycle, ++last_id);
      }
    }
  }
  std::printf("%zu %f\n", cycles, std::chrono::duration<double>(Clock::now() - begin).count());
}
