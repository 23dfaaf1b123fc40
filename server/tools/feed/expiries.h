// Before version 7, Redis replicates a time to live as the client gave it. A copy or a restore runs the command later,
// so the feed turns it into an expiry time.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "server/tools/feed/command_keys.h"

namespace tessera::tools {

class Connection;

// Rewrites `command` as if it ran at `unix_ms`, and returns whether it had a time to live. `name` is that of its
// definition. The new argument points into `storage`.
bool MakeExpiryAbsolute(std::string_view name, Words& command, int64_t unix_ms, std::string& storage);

// By database and key. Nothing for a key that is missing or does not expire.
using Expiries = std::map<std::pair<int, std::string>, std::optional<int64_t>>;
// Fills in the present expiry times. The connection must be in database 0, and stays there.
Error ReadExpiries(Connection& connection, Expiries& expiries);

}  // namespace tessera::tools
