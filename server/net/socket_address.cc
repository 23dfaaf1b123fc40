#include "server/net/socket_address.h"

#include <boost/asio/ip/address.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <cstring>

namespace tessera {

std::optional<SocketAddress> SocketAddress::Of(const std::string& ip, uint16_t port) {
  SocketAddress address;
  if (auto* v4 = reinterpret_cast<sockaddr_in*>(&address.storage); inet_pton(AF_INET, ip.c_str(), &v4->sin_addr) == 1) {
    v4->sin_family = AF_INET;
    v4->sin_port = htons(port);
    address.length = sizeof *v4;
    return address;
  }
  boost::system::error_code error;
  const auto v6 = boost::asio::ip::make_address_v6(ip, error);  // understands fe80::1%eth0
  if (error) return std::nullopt;
  const boost::asio::ip::tcp::endpoint endpoint(v6, port);
  std::memcpy(&address.storage, endpoint.data(), endpoint.size());
  address.length = static_cast<socklen_t>(endpoint.size());
  return address;
}

}  // namespace tessera
