#include "server/cluster/bus/discovery.h"

#include <algorithm>
#include <utility>

#include "cluster/start.h"
#include "server/cluster/bus/node_address.h"
#include "server/net/own_addresses.h"
#include "server/records/log.h"

namespace tessera {
namespace {

bool IsV6(std::string_view ip) { return ip.find(':') != ip.npos; }
bool IsWildcard(std::string_view word) { return word == "*" || word == "::*" || word == "0.0.0.0" || word == "::"; }

}  // namespace

void Discovery::CheckOwnAddress(const std::string& old) {
  if (old.empty()) return;
  std::vector<std::string> own;
  bool anywhere = false;
  for (std::string_view word : config_.bind) {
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
  // The address that is most like the old one comes first.
  const auto unlike = [&old](const std::string& ip) {
    return 2 * (IsLoopbackAddress(ip) != IsLoopbackAddress(old)) + (IsV6(ip) != IsV6(old));
  };
  const std::string routed = SourceAddressFor(old);
  std::ranges::stable_sort(own, {}, [&](const std::string& ip) { return std::pair(unlike(ip), ip != routed); });
  log::Notice("The address in the cluster configuration, {}, no longer belongs to this machine; using {}", old,
              own.front());
  const bool guessed = own.size() > 1 && unlike(own[0]) == unlike(own[1]);
  // Without a route, the machine may have only a container bridge so far.
  const bool provisional = anywhere && routed.empty();
  deliver_(cluster::OwnAddress{own.front(), guessed, provisional});
  // With several interfaces, the announced name decides.
  if (!guessed || config_.cluster_announce_hostname.empty()) return;
  resolver_.Resolve(config_.cluster_announce_hostname,
                    [this, own](const std::vector<std::string>& addresses, const std::string&) {
                      for (const std::string& ip : addresses)
                        if (std::find(own.begin(), own.end(), ip) != own.end())
                          return deliver_(cluster::OwnAddress{ip});
                    });
}

void Discovery::FollowOwnAddress(const cluster::Core& core) {
  const std::string old = cluster::AddressToCheck(core);
  if (!old.empty() && !core.AwaitedAddress().empty())
    if (const std::string routed = SourceAddressFor(core.AwaitedAddress()); !routed.empty())
      return deliver_(cluster::OwnAddress{routed});
  const auto shares_address = [&](const cluster::NodeView* node) {
    return node != &core.me() && node->endpoint.ip == old;
  };
  if (old.empty() || IsLoopbackAddress(old)) return;
  if (usual_addresses_.empty() && std::ranges::none_of(core.all_nodes(), shares_address)) return;
  const auto has = [](const std::vector<std::string>& addresses, const std::string& ip) {
    return std::ranges::find(addresses, ip) != addresses.end();
  };
  std::vector<std::string> present = InterfaceAddresses();
  if (has(present, old)) {
    usual_addresses_ = std::move(present);
    return;
  }
  // An interface that is down for a while must not move the cluster to another one, such as a container bridge.
  const auto successor = std::ranges::find_if(
      present, [&](const std::string& ip) { return IsV6(ip) == IsV6(old) && !has(usual_addresses_, ip); });
  if (successor == present.end() || !has(usual_addresses_, old)) return;
  const auto is_here = [&](const cluster::NodeView* node) {
    return node->endpoint.ip == old || node->endpoint.ip == *successor || node->is(cluster::kNoAddress);
  };
  const auto covers_successor = [&](std::string_view word) {
    if (word.starts_with('-')) word.remove_prefix(1);
    return IsWildcard(word) && IsV6(word) == IsV6(old);
  };
  if (std::ranges::all_of(core.all_nodes(), is_here) && std::ranges::any_of(config_.bind, covers_successor))
    deliver_(cluster::OwnAddress{*successor});
}

void Discovery::ResolveSeeds() {
  const auto own_port =
      static_cast<uint16_t>(config_.in_group() && config_.tls_cluster ? config_.tls_port : config_.port);
  const int bus_distance =
      config_.cluster_port != 0 ? static_cast<int>(config_.cluster_port - own_port) : cluster::kBusPortOffset;
  for (const std::string& key :
       SplitNodeAddresses(config_.in_group() ? config_.failover_group_members : config_.cluster_seeds)) {
    const NodeAddress seed = ParseNodeAddress(key);
    cluster::Endpoint where;
    where.port = seed.port.value_or(own_port);
    where.bus_port = seed.bus_port.value_or(static_cast<uint16_t>(where.port + bus_distance));
    if (!resolving_.insert(key).second) continue;
    resolver_.Resolve(seed.host, [this, key, where](const std::vector<std::string>& addresses, const std::string&) {
      resolving_.erase(key);
      cluster::SeedsResolved found;
      found.member = key;
      for (const std::string& ip : addresses) {
        found.addresses.push_back(where);
        found.addresses.back().ip = ip;
      }
      if (!found.addresses.empty()) deliver_(found);
    });
  }
}

}  // namespace tessera
