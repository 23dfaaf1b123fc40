#include "server/tools/deployment/identity.h"

#include <fmt/format.h>
#include <sys/utsname.h>

#include <algorithm>
#include <utility>

#include "cluster/base/text.h"

namespace tessera::tools {
namespace {

constexpr std::pair<std::string_view, std::set<std::string> Identity::*> kIdentityKinds[] = {
    {"node=", &Identity::nodes},
    {"server=", &Identity::servers},
    {"history=", &Identity::histories},
    {"address=", &Identity::addresses}};

// A server reports zeros for an ID that it lacks or hides.
void AddId(std::string id, std::set<std::string>& ids) {
  std::ranges::replace_if(id, [](unsigned char c) { return c <= ' '; }, '_');
  if (id.find_first_not_of('0') != id.npos) ids.insert(std::move(id));
}

// On each machine, a loopback address means another server.
std::string GlobalNameOf(const Address& address) {
  const bool is_usual = address.host == "localhost" || address.host == "127.0.0.1" || address.host == "::1";
  utsname machine = {};
  if ((!is_usual && !address.host.starts_with("127.")) || uname(&machine) != 0) return address.Text();
  return fmt::format("{}/{}:{}", std::string_view(machine.nodename), is_usual ? "localhost" : address.host,
                     address.port);
}

}  // namespace

Identity Identity::Of(const Primaries& primaries, const Location& location) {
  Identity identity;
  for (const Primary& node : primaries.reached) {
    for (const std::string& id : node.member_ids) AddId(id, identity.nodes);
    AddId(node.info.Text("deployment_id"), identity.servers);
    for (const char* field : {"run_id", "master_replid", "master_replid2"})
      AddId(node.info.Text(field), identity.histories);
  }
  for (const Address& address : location.addresses)
    AddId(fmt::format("{}/{}", GlobalNameOf(address), location.sentinel_name), identity.addresses);
  return identity;
}

Identity Identity::Decode(std::string_view text) {
  Identity identity;
  for (const std::string_view word : cluster::Split(text.substr(0, text.find_first_of("\r\n")), ' ', true))
    for (const auto& [prefix, ids] : kIdentityKinds)
      if (word.starts_with(prefix)) (identity.*ids).emplace(word.substr(prefix.size()));
  return identity;
}

std::string Identity::Encode() const {
  std::string text;
  for (const auto& [prefix, ids] : kIdentityKinds)
    for (const std::string& id : this->*ids) text.append(text.empty() ? "" : " ").append(prefix).append(id);
  return text;
}

bool Identity::Matches(const Identity& other) const {
  if (HaveCommonId(nodes, other.nodes)) return true;
  // This comes before the histories, which a server also inherits from a copy of another's RDB file.
  if (!servers.empty() && !other.servers.empty()) return HaveCommonId(servers, other.servers);
  if (HaveCommonId(histories, other.histories)) return true;
  // A restarted Redis has only its address left.
  return nodes.empty() && other.nodes.empty() && HaveCommonId(addresses, other.addresses);
}

}  // namespace tessera::tools
