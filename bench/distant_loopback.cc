// distant_loopback DEVICE MICROSECONDS
//
// Creates a TUN device that returns each packet after a delay. It needs no sch_netem, and unlike
// tests/support/delay_line.py it keeps delays of a fraction of a millisecond. Prints "ready" when the device exists,
// and ends by a signal.
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <string>
#include <string_view>

namespace {

using Clock = std::chrono::steady_clock;

struct Packet {
  Clock::time_point due;
  std::string bytes;
};

void WaitForWork(int device, const std::deque<Packet>& packets) {
  timespec timeout = {};
  if (!packets.empty()) {
    const std::chrono::nanoseconds left = packets.front().due - Clock::now();
    timeout.tv_nsec = std::clamp<int64_t>(left.count(), 0, 999'999'999);
  }
  pollfd readable = {.fd = device, .events = POLLIN, .revents = 0};
  ppoll(&readable, 1, packets.empty() ? nullptr : &timeout, nullptr);
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) {
    std::fputs("usage: distant_loopback DEVICE MICROSECONDS\n", stderr);
    return 2;
  }
  const std::chrono::microseconds delay(std::strtol(argv[2], nullptr, 10));
  ifreq request{};
  request.ifr_flags = IFF_TUN | IFF_NO_PI;
  std::string_view(argv[1]).copy(request.ifr_name, IFNAMSIZ - 1);
  const int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (device < 0 || ioctl(device, TUNSETIFF, &request) != 0) {
    std::perror("distant_loopback: /dev/net/tun");
    return 1;
  }
  std::puts("ready");
  std::fflush(stdout);

  std::deque<Packet> packets;
  std::array<char, 1 << 16> buffer{};
  for (;;) {
    WaitForWork(device, packets);
    for (ssize_t size = 0; (size = read(device, buffer.data(), buffer.size())) > 0;) {
      packets.push_back({Clock::now() + delay, std::string(buffer.data(), static_cast<size_t>(size))});
    }
    for (; !packets.empty() && packets.front().due <= Clock::now(); packets.pop_front())
      if (write(device, packets.front().bytes.data(), packets.front().bytes.size()) < 0)
        std::perror("distant_loopback");
  }
}
