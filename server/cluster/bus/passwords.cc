#include "server/cluster/bus/passwords.h"

#include <algorithm>
#include <cstring>

#include "server/acl/users.h"
#include "server/cluster/bus/proof.h"
#include "server/config/password_hash.h"
#include "server/execution/permissions.h"
#include "server/net/peer_client.h"
#include "server/rows/command_table.h"

namespace tessera {
namespace {

bool MayRun(const Services& services, const acl::User& user, std::initializer_list<std::string_view> command) {
  return services.permissions.Explanation(user, *services.commands.FindInLog(command).row, command, 0).empty();
}

bool MayAddNode(const Services& services, const acl::User& user) {
  return MayRun(services, user, {"CLUSTER", "MEET", "-", "-"});
}

}  // namespace

bool NeedsPasswordToJoin(const Services& services) {
  const acl::User& user = *services.users.default_user();
  return !user.enters_freely() || !MayAddNode(services, user);
}

std::vector<std::string> NodePasswordHashes(const Services& services) {
  std::vector<std::string> hashes;
  const auto add = [&hashes](const std::string& hash) {
    if (hashes.size() < cluster::Passwords::kKeysMax && !std::ranges::contains(hashes, hash)) hashes.push_back(hash);
  };
  if (const PeerClient::Command login = PeerClient::LoginOf(services.config); !login.empty())
    add(config::PasswordHash(login.back()));
  for (const auto& [name, user] : services.users.all())
    if (user->is_on() && (MayAddNode(services, *user) || MayRun(services, *user, {"PSYNC", "-", "-"})))
      std::ranges::for_each(user->password_hashes(), add);
  return hashes;
}

cluster::Passwords PasswordsForBus(const Services& services) {
  cluster::Passwords passwords = {.are_needed = NeedsPasswordToJoin(services), .keys = {}};
  for (const std::string& hash : NodePasswordHashes(services)) {
    cluster::Secret secret;
    const std::string bytes = ProofOf("cluster bus", hash);
    if (bytes.empty()) continue;
    std::memcpy(secret.key.data(), bytes.data(), secret.key.size());
    passwords.keys.push_back(secret);
  }
  return passwords;
}

}  // namespace tessera
