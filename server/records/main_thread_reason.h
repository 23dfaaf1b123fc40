// Why a request ran on the main thread although there are I/O threads. The rest of its pipeline has the same reason.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace tessera {

enum class MainThreadReason : uint8_t {
  kLightLoad,
  kWrites,
  kOtherCommands,
  kClientState,
  kProxyPort,
  kServerState,
  kErrors,
  kOtherSlots,
  kExpiredKeys,
  kColdValues,
  kLargeValues,
  kUncommittedKeys,
  kMissEvents,
};

// As INFO shows them.
inline constexpr auto kMainThreadReasons = std::to_array<std::string_view>(
    {"light_load", "writes", "other_commands", "client_state", "proxy_port", "server_state", "errors", "other_slots",
     "expired_keys", "cold_values", "large_values", "uncommitted_keys", "miss_events"});
static_assert(kMainThreadReasons.size() == static_cast<size_t>(MainThreadReason::kMissEvents) + 1);

}  // namespace tessera
