// Tessera has no Sentinel mode. Start scripts that pass --sentinel get Redis's Sentinel, which can watch Tessera nodes.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace tessera {

inline constexpr std::string_view kSentinelFlag = "--sentinel";

// Replaces this process with the redis-sentinel on the PATH. Returns only if that fails, with a message for the user.
std::string ExecSentinel(std::span<const std::string_view> args);

}  // namespace tessera
