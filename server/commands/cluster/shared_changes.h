// Turns the inner command of CLUSTER APPLY into a change of the shared settings (cluster/settings/entries.h).
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "protocol/error.h"
#include "protocol/resp_reply.h"
#include "server/cluster/settings/entries.h"
#include "server/execution/services.h"

namespace tessera::shared {

struct Draft {
  Services& services;
  std::span<const std::string_view> argv;  // of the inner command, with the right number of arguments
  const State& state;
  Change& change;
  protocol::Reply& reply;  // for the client, after a success; it begins as OK
};
// Reads this node where the state has no entry, and does not change it.
using Builder = Error (*)(const Draft& draft);

// By a name such as "acl|setuser". Null if the command cannot be shared.
Builder FindBuilder(std::string_view command);

}  // namespace tessera::shared
