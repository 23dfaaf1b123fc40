// The login of tessera-health. The operator's password may change while a container runs, so the server draws one for
// the check. It is in /dev/shm/tessera-health-HOSTNAME-PORT, which only the server's user can read. That directory is
// writable also in a read-only container.
#pragma once

#include <string>

#include "server/config/config.h"

namespace tessera {

// Returns the password, or nothing if it cannot be stored.
std::string CreateHealthLogin(const config::Config& config);

}  // namespace tessera
