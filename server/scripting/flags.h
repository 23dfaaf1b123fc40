// The flags that a script declares in its shebang line, or a function at its registration.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace tessera::scripting {

enum ScriptFlag : uint32_t {
  kNoWrites = 1 << 0,
  kAllowOom = 1 << 1,
  kAllowStale = 1 << 2,
  kNoCluster = 1 << 3,
  kAllowCrossSlotKeys = 1 << 4,
  // A script without a shebang line: each of its commands is judged by itself.
  kCompatible = 1 << 5,
};

struct FlagName {
  ScriptFlag flag;
  std::string_view name;
};
inline constexpr FlagName kFlagNames[] = {
    {kNoWrites, "no-writes"},
    {kAllowOom, "allow-oom"},
    {kAllowStale, "allow-stale"},
    {kNoCluster, "no-cluster"},
    {kAllowCrossSlotKeys, "allow-cross-slot-keys"},
};

inline std::optional<ScriptFlag> FlagNamed(std::string_view name) {
  for (const FlagName& known : kFlagNames)
    if (known.name == name) return known.flag;
  return std::nullopt;
}

}  // namespace tessera::scripting
