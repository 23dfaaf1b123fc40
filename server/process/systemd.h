// systemd's protocol for services of Type=notify: lines to the socket that the environment names. Unsaid, systemd would
// take the start for a failure. Source: sd_notify(3).
#pragma once

#include <cstdint>

#include "server/config/config.h"

namespace tessera {

// Whether the option `supervised` asks for it, and systemd listens.
bool IsUnderSystemd(const config::Config& config);

// These send nothing unless it does. `state` is "READY=1", "STOPPING=1", or several such lines.
void TellSystemd(const config::Config& config, const char* state);
// The start or the end, which has a time limit of systemd's, is under way and takes no longer than this from now on.
void ExtendSystemdTimeout(const config::Config& config, int64_t ms);

// Sent every kExtendTimeoutEveryMs while the loop runs.
inline constexpr int kExtendTimeoutEveryMs = 2000;
inline constexpr int64_t kTimeoutExtensionMs = 60'000;

}  // namespace tessera
