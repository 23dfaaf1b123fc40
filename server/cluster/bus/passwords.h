// The passwords with which this node and a joining one prove that they belong together.
#pragma once

#include <string>
#include <vector>

#include "cluster/membership/guests.h"
#include "server/execution/services.h"

namespace tessera {

// Whether a client must log in before it can add a node.
bool NeedsPasswordToJoin(const Services& services);

// The hashes of the password with which this node logs in, and of those that let a client add a node or copy the data.
// An ACL file may have nothing but hashes.
std::vector<std::string> NodePasswordHashes(const Services& services);

cluster::Passwords PasswordsForBus(const Services& services);

}  // namespace tessera
