// How a node knows that `tessera-cluster run` has started it, and that all nodes of its cluster are on this machine.
//
// These nodes and their supervisor log in to each other with a password that the supervisor draws at each start, so
// they do not depend on the operator's users. It is not an option, which CONFIG GET or the command line would show.
#pragma once

#include <cstdlib>
#include <string_view>

namespace tessera::config {

inline constexpr const char* kSupervisorPasswordVariable = "TESSERA_SUPERVISOR_PASSWORD";
// No ACL user can have a space in its name.
inline constexpr const char* kSupervisorUser = "supervised node";

inline std::string_view SupervisorPassword() {
  const char* password = std::getenv(kSupervisorPasswordVariable);
  return password != nullptr ? password : "";
}

inline bool HasSupervisor() { return !SupervisorPassword().empty(); }

}  // namespace tessera::config
