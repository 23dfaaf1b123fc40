// The login that the environment gives to a server on this machine, or in this container.
#pragma once

#include "server/tools/arguments.h"

namespace tessera::tools {

// Leaves `login` as it is if it has a user or a password. Use it only for a deployment that is reached on this machine.
void TakeLoginFromServerVariables(ConnectionOptions& login);
bool IsInImage();

}  // namespace tessera::tools
