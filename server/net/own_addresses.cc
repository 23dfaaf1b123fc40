#include "server/net/own_addresses.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <fstream>
#include <span>
#include <utility>

#include "server/net/socket_address.h"

namespace tessera {
namespace {

// Of an interface, which an alias such as eth0:1 names too.
bool ServesOthers(int fd, const char* interface) {
  ifreq request{};
  std::copy_n(interface, IFNAMSIZ - 1, request.ifr_name);
  return ioctl(fd, SIOCGIFFLAGS, &request) == 0 && (request.ifr_flags & IFF_UP) != 0 &&
         (request.ifr_flags & IFF_LOOPBACK) == 0;
}

void AddV4(int fd, std::vector<std::string>& addresses) {
  ifconf list{};
  if (ioctl(fd, SIOCGIFCONF, &list) != 0) return;  // without a buffer: how long it must be
  std::vector<ifreq> interfaces(static_cast<size_t>(list.ifc_len) / sizeof(ifreq));
  list.ifc_req = interfaces.data();
  if (ioctl(fd, SIOCGIFCONF, &list) != 0) return;
  interfaces.resize(std::min(interfaces.size(), static_cast<size_t>(list.ifc_len) / sizeof(ifreq)));
  for (const ifreq& one : interfaces) {
    if (one.ifr_addr.sa_family != AF_INET || !ServesOthers(fd, one.ifr_name)) continue;
    std::array<char, INET_ADDRSTRLEN> text;
    inet_ntop(AF_INET, &reinterpret_cast<const sockaddr_in&>(one.ifr_addr).sin_addr, text.data(), text.size());
    addresses.emplace_back(text.data());
  }
}

// A line is: address in 32 digits, number of the interface, prefix length, scope, flags (all hexadecimal), name.
void AddV6(int fd, std::vector<std::string>& addresses) {
  std::ifstream file("/proc/net/if_inet6");
  std::vector<std::pair<unsigned, std::string>> found;
  std::string digits, interface;
  for (unsigned number, prefix, scope, flags;
       file >> digits >> std::hex >> number >> prefix >> scope >> flags >> interface;) {
    in6_addr address{};
    if (digits.size() != 2 * sizeof address.s6_addr || !ServesOthers(fd, interface.c_str())) continue;
    for (size_t i = 0; i < sizeof address.s6_addr; ++i)
      address.s6_addr[i] = static_cast<uint8_t>(std::stoul(digits.substr(2 * i, 2), nullptr, 16));
    if (IN6_IS_ADDR_LINKLOCAL(&address)) continue;
    std::array<char, INET6_ADDRSTRLEN> text;
    inet_ntop(AF_INET6, &address, text.data(), text.size());
    found.emplace_back(number, text.data());
  }
  std::stable_sort(found.begin(), found.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
  for (auto& [number, text] : found) addresses.push_back(std::move(text));
}

}  // namespace

std::vector<std::string> InterfaceAddresses() {
  std::vector<std::string> addresses;
  int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) fd = socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return addresses;
  AddV4(fd, addresses);
  AddV6(fd, addresses);
  close(fd);
  return addresses;
}

std::string AttachedSubnets() {
  std::string subnets;
  ifaddrs* interfaces = nullptr;
  if (getifaddrs(&interfaces) != 0) return subnets;
  for (const ifaddrs* one = interfaces; one != nullptr; one = one->ifa_next) {
    const int family = one->ifa_addr != nullptr && one->ifa_netmask != nullptr ? one->ifa_addr->sa_family : AF_UNSPEC;
    if (family != AF_INET && family != AF_INET6) continue;
    const auto bytes_of = [family](const sockaddr* address) -> std::span<const std::byte> {
      if (family == AF_INET)
        return std::as_bytes(std::span(&reinterpret_cast<const sockaddr_in*>(address)->sin_addr, 1));
      return std::as_bytes(std::span(&reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr, 1));
    };
    int prefix = 0;
    for (const std::byte byte : bytes_of(one->ifa_netmask)) prefix += std::popcount(std::to_underlying(byte));
    std::array<char, INET6_ADDRSTRLEN> text;
    inet_ntop(family, bytes_of(one->ifa_addr).data(), text.data(), text.size());
    subnets.append(text.data()).append("/").append(std::to_string(prefix)).append(" ");
  }
  freeifaddrs(interfaces);
  return subnets;
}

bool IsOwnAddress(const std::string& ip) {
  const std::optional<SocketAddress> address = SocketAddress::Of(ip, 0);
  const int fd = address ? socket(address->storage.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
  if (fd < 0) return false;
  const bool own = bind(fd, reinterpret_cast<const sockaddr*>(&address->storage), address->length) == 0;
  close(fd);
  return own;
}

std::string SourceAddressFor(const std::string& ip) {
  constexpr uint16_t kAnyPort = 9;
  std::optional<SocketAddress> address = SocketAddress::Of(ip, kAnyPort);
  const int fd = address ? socket(address->storage.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
  if (fd < 0) return {};
  auto* const raw = reinterpret_cast<sockaddr*>(&address->storage);
  const bool has_route = connect(fd, raw, address->length) == 0 && getsockname(fd, raw, &address->length) == 0;
  close(fd);
  return has_route ? address->ip() : std::string();
}

}  // namespace tessera
