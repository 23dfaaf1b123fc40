// Turns the inner command of CLUSTER APPLY into a change of the shared settings (cluster/settings/entries.h).
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "protocol/error.h"
#include "protocol/resp_reply.h"
#include "server/cluster/settings/entries.h"
#include "server/config/option.h"
#include "server/execution/services.h"

namespace tessera::shared {

struct Draft {
  Services& services;
  std::span<const std::string_view> argv;  // of the inner command, with the right number of arguments
  const State& state;
  Change& change;
  protocol::Reply& reply;  // for the client, after a success; it begins as OK
  uint64_t live_since;     // see entries.h
  // The client takes the deployment for one server. So options are temporary, and it knows nothing of masterauth.
  bool as_one_server = false;
};
// Reads this node where the state has no entry, and does not change it.
using Builder = Error (*)(const Draft& draft);

// By a name such as "acl|setuser". Null if the command cannot be shared.
Builder FindBuilder(std::string_view command);

bool CanBeShared(const config::Option& option);

// CONFIG REWRITE: the temporary options that are in force become stored ones.
void StoreTemporaryOptions(const State& state, uint64_t live_since, Change& change);

}  // namespace tessera::shared
