// A list of IPv4 and IPv6 subnets, as the option priority-subnets gives it.
#pragma once

#include <bitset>
#include <optional>
#include <string_view>
#include <vector>

namespace tessera::config {

class Subnets {
 public:
  // Addresses with an optional /prefix, separated by spaces or commas. Null if one is invalid.
  static std::optional<Subnets> Parse(std::string_view text);
  bool Contains(std::string_view ip) const;

 private:
  static constexpr size_t kIpv4Bits = 32, kIpv6Bits = 128;
  struct Address {
    std::bitset<kIpv6Bits> bits;
    size_t length = 0;
  };
  struct Subnet {
    Address address;
    size_t host_bits = 0;
  };
  static std::optional<Address> ParseAddress(std::string_view ip);

  std::vector<Subnet> subnets_;
};

}  // namespace tessera::config
