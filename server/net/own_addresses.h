// Addresses of this machine. Asked without netlink, which services are often not allowed (systemd's
// RestrictAddressFamilies, in Debian's unit for redis-server among others).
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace tessera {

// Of the interfaces that are up, in their order, IPv4 first; without those that only this machine or one link knows.
std::vector<std::string> InterfaceAddresses();
// The subnets of the interfaces, as address/prefix with spaces between. This alone needs netlink, and is empty without.
std::string AttachedSubnets();
// Whether sockets here can be bound to it.
bool IsOwnAddress(const std::string& ip);
// The address from which this machine would reach `ip`. Empty if it has no route there. No packet is sent.
std::string SourceAddressFor(const std::string& ip);

inline bool IsLoopbackAddress(std::string_view ip) { return ip.starts_with("127.") || ip == "::1"; }

}  // namespace tessera
