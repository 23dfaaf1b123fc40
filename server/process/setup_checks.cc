#include "server/process/setup_checks.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "cluster/base/text.h"
#include "server/acl/users.h"
#include "server/base/one_line.h"
#include "server/cluster/bus/bus.h"
#include "server/cluster/cluster_shell.h"
#include "server/config/container.h"
#include "server/config/options.h"
#include "server/config/supervision.h"
#include "server/net/own_addresses.h"
#include "server/records/log.h"

namespace tessera {
namespace {

bool IsWritableDirectory(const std::string& path) {
  return faccessat(AT_FDCWD, path.c_str(), W_OK | X_OK, AT_EACCESS) == 0;
}

// A sound setup touches the disk only at the start, because a disk that hangs must not stop the loop.
std::string CheckDataDirectory(const Services& services) {
  const config::Config& config = services.config;
  static const bool kWasWritable = IsWritableDirectory(config.dir);
  const bool writes_files =
      config.appendonly || !config.save.empty() || (config.has_bus() && !config.cluster_config_file.starts_with('/'));
  if (kWasWritable || !writes_files || IsWritableDirectory(config.dir)) return {};
  if (errno == EROFS)
    return fmt::format(
        "The server cannot save, because the data directory {} is on a read-only file system. Mount it writable, or "
        "set dir to another directory",
        config.dir);
  struct stat directory{};
  if (stat(config.dir.c_str(), &directory) != 0) return {};
  return fmt::format(
      "The server cannot save, because the data directory {0} is not writable: it belongs to user {1} and has mode "
      "{2:o}, and the server runs as user {3}. Give user {3} write access, or set dir to another directory",
      config.dir, directory.st_uid, directory.st_mode & ALLPERMS, geteuid());
}

// Redis's stock file has this line. Without a file it is deliberate, as for a sidecar.
std::string CheckLoopbackBind(const Services& services) {
  const config::Config& config = services.config;
  const auto is_loopback = [](std::string_view word) {
    if (word.starts_with('-')) word.remove_prefix(1);
    return IsLoopbackAddress(word) || word == "localhost";
  };
  if (!config::IsInImage() || config::HasSupervisor() || services.options.config_file().empty() ||
      (config.port == 0 && config.tls_port == 0) || config.bind.empty() ||
      !std::ranges::all_of(config.bind, is_loopback))
    return {};
  static const bool kHasPrivateNetwork = config::HasPrivateNetwork();
  if (!kHasPrivateNetwork) return {};
  return fmt::format(
      "bind is {}, so clients outside this container cannot connect, even through a published port. Set a password "
      "and bind 0.0.0.0",
      fmt::join(config.bind, " "));
}

std::string CheckUnreadPassword(const Services& services) {
  if (!config::IsInImage() || !services.options.config_file().empty() ||
      !services.users.default_user()->enters_freely())
    return {};
  static const std::string kFile = config::FindConfigFileWithPassword();
  if (kFile.empty()) return {};
  return fmt::format(
      "Clients need no password, although {0} sets one. The server reads that file only if the command names it: "
      "redis-server {0}",
      kFile);
}

// These characters are valid, because keys may have them. A rule that ends with one uses it as its delimiter.
bool LooksLikeListOrComment(std::string_view rule) {
  const auto separates = [rule](char c) {
    const size_t at = rule.find(c);
    return at != rule.npos && (at == 0 || rule[at - 1] == ':' || rule.back() != c);
  };
  return separates(';') || rule.find(":|") != rule.npos || rule.starts_with("//") || rule.starts_with("--");
}

std::string CheckHashPrefixes(const Services& services) {
  if (!services.config.cluster_enabled) return {};
  const std::vector<std::string_view> rules = cluster::Split(services.config.cluster_hash_prefixes, ' ', true);
  if (std::ranges::none_of(rules, LooksLikeListOrComment)) return {};
  return fmt::format(
      "cluster-hash-prefixes is understood as {} '{}'. Only spaces separate rules, and a comment needs a line of its "
      "own. Rules cannot be changed later: if these are wrong, correct the option and create the cluster again",
      rules.size() == 1 ? "the one rule" : "the rules", fmt::join(rules, "', '"));
}

std::string CheckBusAddresses(const Services& services) {
  if (services.bus == nullptr) return {};
  std::vector<std::string> addresses;
  bool has_loopback = false;
  for (const auto& [ip, port] : services.bus->links().reachability().closed()) {
    addresses.push_back(fmt::format("{}:{}", ip, port));
    has_loopback |= IsLoopbackAddress(ip);
  }
  if (addresses.empty()) return {};
  return fmt::format(
      "This node cannot connect to the cluster bus at {}. Open the bus port as well as the client port, and check the "
      "other node's bind and cluster-announce-ip{}",
      fmt::join(addresses, ", "),
      has_loopback ? ". If that node is in another container or on another host, join it by its network address" : "");
}

std::string CheckAnnouncedAddress(const Services& services) {
  if (services.bus == nullptr || !services.bus->links().reachability().misleads_other_hosts()) return {};
  return fmt::format(
      "cluster-announce-ip is {}, where the nodes on other hosts or in other containers cannot reach this node. Remove "
      "the option. To redirect only clients to that address, use cluster-announce-client-ipv4",
      services.config.cluster_announce_ip);
}

// Each returns its warning, or an empty string. INFO calls them, so they must be cheap.
constexpr std::string (*kSetupChecks[])(const Services&) = {
    CheckDataDirectory, CheckLoopbackBind, CheckUnreadPassword,
    CheckHashPrefixes,  CheckBusAddresses, CheckAnnouncedAddress,
};

}  // namespace

std::vector<std::string> SetupWarnings(const Services& services) {
  std::vector<std::string> warnings;
  for (const auto check : kSetupChecks)
    if (const std::string warning = check(services); !warning.empty()) warnings.push_back(OneLine(warning));
  return warnings;
}

void SetupLog::Update(const Services& services) {
  const std::vector<std::string> logged = std::exchange(warnings_, SetupWarnings(services));
  for (const std::string& warning : warnings_)
    if (std::ranges::find(logged, warning) == logged.end()) log::Warning("Configuration: {}", warning);
}

}  // namespace tessera
