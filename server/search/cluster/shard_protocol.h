// What the two sides of FT._SHARD share. shards.h describes the exchange.
#pragma once

#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

#include "cluster/base/types.h"

namespace tessera::search {

// The positions of the command's arguments.
enum ShardArgument : uint8_t {
  kShardTask = 1,
  kShardIndex,
  kShardDefinitionHash,
  kShardScope,     // STABLE, MIGRATING or IMPORTING
  kShardImports,   // for IMPORTING, a row of the slots, the source's id, and its epoch
  kShardPatterns,  // a row of the key patterns that the user may read
  kShardPace,      // SLICED or AT-ONCE
  kShardTaskArguments,
};

// The positions in the reply.
enum ShardReply : uint8_t {
  kReplySlots,
  kReplyTargets,  // for MIGRATING, a row with a target's id and then its kShardImports, for each target
  kReplyTotal,
  kReplyTimedOut,
  kReplyRows,
};

// For calls on behalf of a client. A TLS handshake between busy nodes can take more than the usual second.
inline constexpr int64_t kConnectTimeoutMs = 5000;

inline constexpr std::string_view kSlotsMovedError = "TRYAGAIN Slots moved during the query";
inline constexpr std::string_view kOtherDefinitionError = "TRYAGAIN The index's definition has not reached every shard";

static_assert(std::is_trivially_copyable_v<cluster::SlotSet>);

inline std::string EncodeSlots(const cluster::SlotSet& slots) {
  return slots.none() ? "" : std::string(reinterpret_cast<const char*>(&slots), sizeof slots);
}

inline cluster::SlotSet DecodeSlots(std::string_view bytes) {
  cluster::SlotSet slots;
  if (bytes.size() == sizeof slots) std::memcpy(static_cast<void*>(&slots), bytes.data(), sizeof slots);
  return slots;
}

}  // namespace tessera::search
