// Which addresses a server without a password refuses, on all of its ports.
#pragma once

#include <string>
#include <string_view>

#include "server/execution/services.h"

namespace tessera {

bool IsKeptOutByProtectedMode(const Services& services, const std::string& ip);

// For such a client, after "protected mode: ": the cause and the remedy.
std::string_view ProtectedModeReason(const config::Config& config);

}  // namespace tessera
