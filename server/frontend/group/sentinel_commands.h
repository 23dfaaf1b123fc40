// The commands of sentinel-port. They have a table of their own, so that no data command can be reached from this port,
// whose password is separate and often absent.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/clients/pubsub.h"
#include "server/clients/session.h"
#include "server/config/config.h"
#include "server/execution/services.h"
#include "server/frontend/group/group_view.h"

namespace tessera::sentinel {

struct Context {
  std::span<const std::string_view> argv;
  Session& session;  // has a link
  cluster::Audience client;
  const GroupView& view;
  const config::Config& config;
  Services& services;
  std::string& last_command;  // of the session, for CLIENT LIST
  PubSub& events;
  // Starts a hand-over. Returns an error reply, or an empty string.
  std::function<std::string()> start_failover;
  struct Peer {
    const Session& session;
    std::string_view last_command;
  };
  std::function<std::vector<Peer>()> list_clients;  // of this port
  int64_t now_us;
  int64_t uptime_s;
  size_t connected_clients;
};

// Writes the reply to the session.
void Execute(Context& context);

}  // namespace tessera::sentinel
