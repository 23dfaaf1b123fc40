#include "server/execution/protected_mode.h"

#include "server/acl/users.h"
#include "server/config/config.h"
#include "server/config/subnets.h"
#include "server/net/own_addresses.h"

namespace tessera {
namespace {

// IANA's registries of addresses for special purposes list these as not globally reachable.
constexpr std::string_view kUnroutedSubnets =
    "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 192.0.2.0/24 "
    "192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 240.0.0.0/4 2001:db8::/32 3fff::/20 fc00::/7 fe80::/9";

bool IsIn(std::string_view subnets, const std::string& ip) {
  return config::Subnets::Parse(subnets).value_or(config::Subnets()).Contains(ip.substr(0, ip.find('%')));
}

}  // namespace

bool IsKeptOutByProtectedMode(const Services& services, const std::string& ip) {
  const config::ProtectedMode mode = services.config.protected_mode;
  if (mode == config::ProtectedMode::kNo || !services.users.default_user()->enters_freely() || IsLoopbackAddress(ip))
    return false;
  return mode == config::ProtectedMode::kYes || (!IsIn(kUnroutedSubnets, ip) && !IsIn(AttachedSubnets(), ip));
}

std::string_view ProtectedModeReason(const config::Config& config) {
  if (config.protected_mode == config::ProtectedMode::kAuto)
    return "no password is set for the default user, so clients with a public "
           "address are refused. To let them in, set a password (TESSERA_PASSWORD or requirepass), or switch the "
           "protection off with '--protected-mode no'.";
  return "no password is set for the default user, so only clients of the "
         "loopback interface are served. To let others in, set a password (requirepass), or switch the protection off "
         "with 'protected-mode no' in the configuration file, on the command line or by CONFIG SET from a local "
         "client.";
}

}  // namespace tessera
