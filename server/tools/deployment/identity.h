// Recognises a deployment after restarts, failovers and changes of its addresses.
//
// No single ID does that for all servers, so an identity holds all that a deployment shows. It changes over time, and
// its keeper replaces it after each match.
#pragma once

#include <set>
#include <string>
#include <string_view>

#include "server/tools/deployment/primaries.h"

namespace tessera::tools {

struct Identity {
  static Identity Of(const Primaries& primaries, const Location& location);
  // One line of KIND=VALUE words. Unknown kinds are skipped.
  static Identity Decode(std::string_view text);
  std::string Encode() const;

  bool empty() const { return *this == Identity(); }
  bool Matches(const Identity& other) const;
  bool operator==(const Identity&) const = default;

  std::set<std::string> nodes;      // the members of a cluster or a group
  std::set<std::string> servers;    // the deployment_id of Tessera outside a cluster
  std::set<std::string> histories;  // run IDs, and replication IDs, which a promoted replica still shows
  std::set<std::string> addresses;  // as the user has named them
};

}  // namespace tessera::tools
