// What the shell does so that nodes are found again: this node's own address at the start, the seeds, and the file with
// the cluster's secret.
#include <fmt/core.h>

#include <algorithm>
#include <random>

#include "persistence/files/atomic_file.h"
#include "server/cluster/bus/node_address.h"
#include "server/cluster/cluster_shell.h"
#include "server/config/config.h"
#include "server/net/own_addresses.h"
#include "server/records/log.h"

namespace tessera {
namespace {

constexpr int64_t kSecretLaterMs = 1000;

bool IsV6(std::string_view ip) { return ip.find(':') != ip.npos; }
bool IsLoopback(std::string_view ip) { return ip.starts_with("127.") || ip == "::1"; }
bool IsWildcard(std::string_view word) { return word == "*" || word == "::*" || word == "0.0.0.0" || word == "::"; }

}  // namespace

void ClusterShell::LoadSecret() {
  const std::string path = SecretPath();
  if (auto text = persistence::ReadFile(files_, path); text.ok()) {
    if (core_->LoadSecret(*text)) return;
    log::Warning(
        "{} is damaged and is replaced by a new one. The other nodes will send this node the cluster's secret again if "
        "its address is unchanged. If it has moved, run CLUSTER MEET on them",
        path);
  }
  std::random_device device;
  std::string text = fmt::format("tessera-cluster-secret 1\nsecret {} ", loop_.now().unix_ms);
  for (int i = 0; i < 16; ++i) text += fmt::format("{:02x}", device() & 0xff);
  core_->LoadSecret(text + "\n");
  if (auto status = persistence::ReplaceFile(files_, path, core_->SecretText(), persistence::OpenMode::kCreateSecret);
      !status.ok())
    log::Warning("Cannot write the cluster's secret: {}", status.text());
}

// When a cluster is made each node meets all others in a short time, and every save is synced.
void ClusterShell::SaveSecretLater() {
  if (secret_later_ == nullptr) secret_later_ = loop_.After(kSecretLaterMs, [this] { SaveSecret(); });
}

void ClusterShell::SaveSecret() {
  secret_later_.reset();
  disk_.Run(
      [&files = files_, path = SecretPath(), text = core_->SecretText()] {
        // What cannot be written now is written with the next change; until then it is known in memory.
        (void)persistence::ReplaceFile(files, path, text, persistence::OpenMode::kCreateSecret).ok();
      },
      [] {});
}

std::string ClusterShell::SecretPath() const { return services_.config.cluster_config_file + ".secret"; }

// The address in nodes.conf may be another life's: this machine has another one now.
void ClusterShell::FindOwnAddress() {
  const config::Config& config = services_.config;
  const std::string old = core_->me().endpoint.ip;
  if (!config.cluster_announce_ip.empty() || old.empty()) return;
  std::vector<std::string> own;
  bool anywhere = false;
  for (std::string_view word : config.bind) {
    if (word.starts_with('-')) word.remove_prefix(1);
    if (IsWildcard(word) || !cluster::IsNumericAddress(word))
      anywhere = true;
    else if (IsOwnAddress(std::string(word)))
      own.emplace_back(word);
  }
  if (anywhere ? IsOwnAddress(old) : std::find(own.begin(), own.end(), old) != own.end()) return;
  if (anywhere) own = InterfaceAddresses();
  if (own.empty()) {
    log::Warning(
        "The address in the cluster configuration, {}, no longer belongs to this machine, and no other usable address "
        "was found. Set cluster-announce-ip",
        old);
    return;
  }
  // What is most like the old one comes first.
  const auto unlike = [&old](const std::string& ip) {
    return 2 * (IsLoopback(ip) != IsLoopback(old)) + (IsV6(ip) != IsV6(old));
  };
  std::stable_sort(own.begin(), own.end(),
                   [&](const std::string& a, const std::string& b) { return unlike(a) < unlike(b); });
  log::Notice("The address in the cluster configuration, {}, no longer belongs to this machine; using {}", old,
              own.front());
  const bool guessed = own.size() > 1 && unlike(own[0]) == unlike(own[1]);
  Tell(cluster::OwnAddress{own.front(), guessed});
  // Of several interfaces the announced name tells which one is meant.
  if (!guessed || config.cluster_announce_hostname.empty()) return;
  resolver_.Resolve(config.cluster_announce_hostname,
                    [this, own](const std::vector<std::string>& addresses, const std::string&) {
                      for (const std::string& ip : addresses)
                        if (std::find(own.begin(), own.end(), ip) != own.end()) return Tell(cluster::OwnAddress{ip});
                    });
}

void ClusterShell::AskSeeds() {
  const config::Config& config = services_.config;
  const auto own_port = static_cast<uint16_t>(config.in_group() && config.tls_cluster ? config.tls_port : config.port);
  const int bus_distance =
      config.cluster_port != 0 ? static_cast<int>(config.cluster_port - own_port) : cluster::kBusPortOffset;
  for (const std::string& key :
       SplitNodeAddresses(config.in_group() ? config.failover_group_members : config.cluster_seeds)) {
    const NodeAddress seed = ParseNodeAddress(key);
    cluster::Endpoint where;
    where.port = seed.port.value_or(own_port);
    where.bus_port = seed.bus_port.value_or(static_cast<uint16_t>(where.port + bus_distance));
    if (!seeds_asked_.insert(key).second) continue;  // the answer to the last question is not there yet
    resolver_.Resolve(seed.host, [this, key, where](const std::vector<std::string>& addresses, const std::string&) {
      seeds_asked_.erase(key);
      cluster::SeedsResolved found;
      found.member = key;
      for (const std::string& ip : addresses) {
        found.addresses.push_back(where);
        found.addresses.back().ip = ip;
      }
      if (!found.addresses.empty()) Tell(found);
    });
  }
}

}  // namespace tessera
