// Every user of a host can read a process's command line.
#pragma once

#include <span>

namespace tessera {

// Overwrites the passwords in the arguments of main with asterisks. The rest stays, because tessera-health reads it.
void HidePasswords(std::span<char* const> arguments);

}  // namespace tessera
