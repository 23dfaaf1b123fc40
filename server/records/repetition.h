// The kinds of events that are harmless once, and a sign of trouble if they repeat.
#pragma once

#include <cstdint>
#include <string_view>

namespace tessera {

enum class RepeatedEvent : uint8_t { kCrash, kRestart, kNodeFailure, kRoleChange, kFullSync, kPartialSync };
inline constexpr std::string_view kRepetitionNames[] = {"crash",       "restart",   "node_failure",
                                                        "role_change", "full_sync", "partial_sync"};
inline constexpr int64_t kRepetitionWindowS = 900;

}  // namespace tessera
