#include "server/config/subnets.h"

#include <arpa/inet.h>

#include <algorithm>
#include <string>

#include "protocol/ascii.h"
#include "protocol/number.h"

namespace tessera::config {

std::optional<Subnets::Address> Subnets::ParseAddress(std::string_view ip) {
  const bool is_ipv6 = ip.find(':') != std::string_view::npos;
  unsigned char bytes[sizeof(in6_addr)];
  if (inet_pton(is_ipv6 ? AF_INET6 : AF_INET, std::string(ip).c_str(), bytes) != 1) return std::nullopt;
  Address address = {.length = is_ipv6 ? kIpv6Bits : kIpv4Bits};
  for (size_t i = 0; i < address.length / 8; ++i) {
    address.bits <<= 8;
    address.bits |= bytes[i];
  }
  return address;
}

std::optional<Subnets> Subnets::Parse(std::string_view text) {
  Subnets list;
  for (const std::string_view word : protocol::SplitWords(text, " \t,")) {
    const size_t slash = word.find('/');
    const std::optional<Address> address = ParseAddress(word.substr(0, slash));
    if (!address) return std::nullopt;
    const auto length = static_cast<int64_t>(address->length);
    const int64_t prefix =
        slash == std::string_view::npos ? length : protocol::ParseInt64(word.substr(slash + 1)).value_or(-1);
    if (prefix < 0 || prefix > length) return std::nullopt;
    list.subnets_.push_back({*address, static_cast<size_t>(length - prefix)});
  }
  return list;
}

bool Subnets::Contains(std::string_view ip) const {
  const Address address = ParseAddress(ip).value_or(Address());
  return std::ranges::any_of(subnets_, [&address](const Subnet& subnet) {
    return subnet.address.length == address.length && ((subnet.address.bits ^ address.bits) >> subnet.host_bits).none();
  });
}

}  // namespace tessera::config
