// tiering_load NAME=NUMBER...
//
// The load generator of bench/tiering. The names are the members of Options. It prints its results as JSON.
//
// A value has 1 KB: a version, and then random bytes that follow from the key and the version. The program exits with 1
// after an error reply, a damaged value, or a version other than the one that it wrote last.
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <map>
#include <random>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace {

using Clock = std::chrono::steady_clock;
using Value = std::array<uint64_t, 128>;

constexpr uint64_t kAnyVersion = 0;
constexpr double kZipfExponent = 0.99;
constexpr int kTimeoutMs = 60'000;

struct Options {
  uint64_t port = 0;
  uint64_t memcached = 0;  // 1: its text protocol instead of RESP
  uint64_t keys = 1;
  uint64_t sequential = 0, zipf = 0;  // keys are uniform unless one of these is 1
  uint64_t set_percent = 0;
  uint64_t clients = 1, pipeline = 1;
  uint64_t rate = 0;                        // requests per second; 0 is no limit
  uint64_t requests = 0, milliseconds = 0;  // the length of the run; one of them must be set
};

[[noreturn]] void Fail(const std::string& why) {
  std::fprintf(stderr, "tiering_load: %s\n", why.c_str());
  std::exit(1);
}

Options ParseOptions(const std::vector<std::string>& arguments) {
  Options o;
  const std::map<std::string, uint64_t*> fields = {{"port", &o.port},
                                                   {"memcached", &o.memcached},
                                                   {"keys", &o.keys},
                                                   {"sequential", &o.sequential},
                                                   {"zipf", &o.zipf},
                                                   {"set_percent", &o.set_percent},
                                                   {"clients", &o.clients},
                                                   {"pipeline", &o.pipeline},
                                                   {"rate", &o.rate},
                                                   {"requests", &o.requests},
                                                   {"milliseconds", &o.milliseconds}};
  for (const std::string& argument : arguments) {
    const size_t equals = argument.find('=');
    const auto field = fields.find(argument.substr(0, equals));
    if (equals == std::string::npos || field == fields.end()) Fail("unknown argument " + argument);
    *field->second = std::strtoull(argument.c_str() + equals + 1, nullptr, 10);
  }
  if (o.port == 0 || o.requests + o.milliseconds == 0) Fail("port, and requests or milliseconds, are required");
  if (o.clients == 0 || o.pipeline == 0 || o.keys < o.clients) Fail("each client needs a key and a pipeline");
  return o;
}

// The output function of SplitMix64.
uint64_t Mix(uint64_t x) {
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
  x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
  return x ^ (x >> 31);
}

Value ValueOf(uint64_t key, uint64_t version) {
  Value value = {version};
  const uint64_t seed = Mix(key) ^ version;
  for (size_t i = 1; i < value.size(); ++i) value[i] = Mix(seed + i);
  return value;
}

std::string NameOf(uint64_t key) { return "k:" + std::to_string(1'000'000'000 + key); }

int Connect(uint64_t port) {
  const int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  if (fd < 0 || connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) Fail("cannot connect");
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  return fd;
}

struct Request {
  uint64_t key, version;
  bool is_set;
};

struct Client {
  int fd = -1;
  uint64_t number = 0;
  std::deque<Request> pending;
  std::string input;
  Clock::time_point sent_at;
};

class Load {
 public:
  explicit Load(const Options& options) : options_(options), versions_(options.set_percent != 0 ? options.keys : 0) {
    if (options.zipf == 0) return;
    std::vector<double> weights(options.keys);
    for (size_t i = 0; i < weights.size(); ++i) weights[i] = std::pow(static_cast<double>(i + 1), -kZipfExponent);
    zipf_ = std::discrete_distribution<uint64_t>(weights.begin(), weights.end());
  }

  void Run() {
    const int poller = epoll_create1(0);
    std::vector<Client> clients(options_.clients);
    for (uint64_t number = 0; Client& client : clients) {
      client.fd = Connect(options_.port);
      client.number = number++;
      epoll_event event = {.events = EPOLLIN, .data = {.ptr = &client}};
      epoll_ctl(poller, EPOLL_CTL_ADD, client.fd, &event);
    }
    began_ = next_batch_at_ = Clock::now();
    for (Client& client : clients) SendBatch(client);
    std::array<epoll_event, 64> events{};
    while (gets_ + sets_ < sent_) {
      const int ready = epoll_wait(poller, events.data(), events.size(), kTimeoutMs);
      if (ready == 0) Fail("the server does not reply");
      for (int i = 0; i < ready; ++i) Receive(*static_cast<Client*>(events[static_cast<size_t>(i)].data.ptr));
    }
  }

  // The latency is that of a batch. With a rate and several clients, it includes the pauses of the other clients.
  void PrintResults() {
    const double seconds = std::chrono::duration<double>(Clock::now() - began_).count();
    std::ranges::sort(latencies_us_);
    const double p99_us = latencies_us_.empty() ? 0 : latencies_us_[latencies_us_.size() * 99 / 100];
    std::printf("{\"gets\": %zu, \"sets\": %zu, \"misses\": %zu, \"seconds\": %f, \"p99_us\": %f}\n", gets_, sets_,
                misses_, seconds, p99_us);
  }

 private:
  uint64_t NextKey(const Client& client) {
    constexpr uint64_t kPrime = 2'654'435'761;  // scatters the popular keys, so that they do not share disk pages
    if (options_.sequential != 0) return sent_ % options_.keys;
    const uint64_t key = (options_.zipf != 0 ? zipf_(random_) * kPrime : random_()) % options_.keys;
    if (options_.set_percent == 0) return key;
    // Each key belongs to one connection, so the order of its writes and reads is known.
    return key % (options_.keys / options_.clients) * options_.clients + client.number;
  }

  void Encode(const Request& request) {
    if (options_.memcached != 0) {
      output_.append(request.is_set ? "set " : "get ").append(NameOf(request.key));
      output_.append(request.is_set ? " 0 0 1024\r\n" : "\r\n");
    } else {
      output_.append(request.is_set ? "*3\r\n$3\r\nSET\r\n$12\r\n" : "*2\r\n$3\r\nGET\r\n$12\r\n");
      output_.append(NameOf(request.key)).append(request.is_set ? "\r\n$1024\r\n" : "\r\n");
    }
    if (!request.is_set) return;
    const Value value = ValueOf(request.key, request.version);
    output_.append(reinterpret_cast<const char*>(value.data()), sizeof value).append("\r\n");
  }

  // After a stall it catches up only briefly, so that no burst follows.
  void KeepRate() {
    std::this_thread::sleep_until(next_batch_at_);
    next_batch_at_ = std::max(next_batch_at_, Clock::now() - std::chrono::milliseconds(10)) +
                     std::chrono::nanoseconds(options_.pipeline * 1'000'000'000 / options_.rate);
  }

  void SendBatch(Client& client) {
    if (options_.milliseconds != 0 && Clock::now() - began_ >= std::chrono::milliseconds(options_.milliseconds)) return;
    if (options_.rate != 0) KeepRate();
    output_.clear();
    for (; client.pending.size() < options_.pipeline && (options_.requests == 0 || sent_ < options_.requests);
         ++sent_) {
      const uint64_t key = NextKey(client);
      const bool is_set = random_() % 100 < options_.set_percent;
      if (is_set) versions_[key] = random_() | 1;
      client.pending.push_back({key, versions_.empty() ? kAnyVersion : versions_[key], is_set});
      Encode(client.pending.back());
    }
    client.sent_at = Clock::now();
    if (send(client.fd, output_.data(), output_.size(), MSG_NOSIGNAL) != std::ssize(output_)) Fail("cannot send");
  }

  static void CheckValue(const Request& request, const char* bytes) {
    uint64_t version = 0;
    std::memcpy(&version, bytes, sizeof version);
    if (std::memcmp(ValueOf(request.key, version).data(), bytes, sizeof(Value)) != 0 || version == kAnyVersion)
      Fail("wrong value for " + NameOf(request.key));
    if (request.version != kAnyVersion && version != request.version) Fail("stale value for " + NameOf(request.key));
  }

  // Returns the length of the reply, or 0 if it is incomplete.
  size_t CheckReply(const Request& request, std::string_view input) {
    const size_t end = input.find('\n');
    if (end == std::string_view::npos) return 0;
    const std::string_view line = input.substr(0, end + 1);
    if (request.is_set && (line == "+OK\r\n" || line == "STORED\r\n")) return line.size();
    if (!request.is_set && (line == "$-1\r\n" || line == "END\r\n")) {
      ++misses_;
      return line.size();
    }
    if (request.is_set || (line != "$1024\r\n" && !line.ends_with(" 0 1024\r\n")))
      Fail("unexpected reply for " + NameOf(request.key) + ": " + std::string(line));
    const std::string_view trailer = options_.memcached != 0 ? "\r\nEND\r\n" : "\r\n";
    const size_t length = line.size() + sizeof(Value) + trailer.size();
    if (input.size() < length) return 0;
    CheckValue(request, &input[line.size()]);
    return length;
  }

  void Receive(Client& client) {
    const ssize_t got = read(client.fd, buffer_.data(), buffer_.size());
    if (got <= 0) Fail("the connection was closed");
    std::string_view rest = client.input.append(buffer_.data(), static_cast<size_t>(got));
    for (; !client.pending.empty(); client.pending.pop_front()) {
      const size_t length = CheckReply(client.pending.front(), rest);
      if (length == 0) break;
      rest.remove_prefix(length);
      ++(client.pending.front().is_set ? sets_ : gets_);
    }
    client.input.erase(0, client.input.size() - rest.size());
    if (!client.pending.empty()) return;
    if (!client.input.empty()) Fail("more replies than requests");
    latencies_us_.push_back(std::chrono::duration<double, std::micro>(Clock::now() - client.sent_at).count());
    SendBatch(client);
  }

  const Options options_;
  std::vector<uint64_t> versions_;  // by key; empty if nothing is written
  std::mt19937_64 random_{std::random_device()()};
  std::discrete_distribution<uint64_t> zipf_;
  std::string output_;
  std::array<char, 1 << 16> buffer_{};
  Clock::time_point began_, next_batch_at_;
  size_t sent_ = 0, gets_ = 0, sets_ = 0, misses_ = 0;
  std::vector<double> latencies_us_;
};

}  // namespace

int main(int argc, char** argv) {
  Load load(ParseOptions({argv + 1, argv + argc}));
  load.Run();
  load.PrintResults();
}
