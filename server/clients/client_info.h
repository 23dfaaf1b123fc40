// One client in the format of CLIENT LIST.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/clients/session.h"
#include "server/rows/command_table.h"

namespace tessera {

namespace acl {
class Users;
}

inline constexpr std::string_view kBadClientName =
    "ERR Client names cannot contain spaces, newlines or special characters.";

// Printable ASCII without spaces, so that CLIENT LIST stays readable by machines; empty is fine.
bool IsValidClientText(std::string_view text);

// A letter for each thing that is particular about the client, "N" if there is none.
std::string ClientFlags(const Session& session);

// A line of CLIENT LIST, without its end.
std::string DescribeClient(const Session& session, const CommandTable& commands, int64_t now_us);

enum class ClientType : uint8_t { kNormal, kReplica, kPubsub, kPrimary };
ClientType TypeOf(const Session& session);
// "normal", "replica" or "slave", "pubsub", "master" or "primary"; in any case.
std::optional<ClientType> ClientTypeByName(std::string_view name);

}  // namespace tessera
