// The conditions, replies, events and propagated commands for the expiry of hash fields. Sets share most of them.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "server/commands/hashes/hash_view.h"

namespace tessera {

// The reply of HEXPIRE for a field, and of SEXPIRE for a member.
enum FieldReply : int64_t { kNoField = -2, kConditionNotMet = 0, kExpirySet = 1, kFieldDeleted = 2 };
inline constexpr int64_t kFieldWithoutExpiry = -1;

// On what a field already has. Valkey takes XX together with one of the last two.
struct ExpiryConditions {
  bool nx = false, xx = false, gt = false, lt = false;

  bool* Called(std::string_view word) {
    using protocol::EqualsIgnoreCase;
    return EqualsIgnoreCase(word, "NX")   ? &nx
           : EqualsIgnoreCase(word, "XX") ? &xx
           : EqualsIgnoreCase(word, "GT") ? &gt
           : EqualsIgnoreCase(word, "LT") ? &lt
                                          : nullptr;
  }
  int count() const { return nx + xx + gt + lt; }
  bool Met(int64_t old_ms, int64_t new_ms) const {
    const bool none = old_ms == store::kNoExpiry;
    return !(nx && !none) && !((xx || gt) && none) && !(gt && new_ms <= old_ms) && !(lt && !none && new_ms >= old_ms);
  }
};

inline constexpr ArgSpec kExpiryConditions[] = {{.name = "nx", .type = ArgType::kPureToken, .token = "NX"},
                                                {.name = "xx", .type = ArgType::kPureToken, .token = "XX"},
                                                {.name = "gt", .type = ArgType::kPureToken, .token = "GT"},
                                                {.name = "lt", .type = ArgType::kPureToken, .token = "LT"}};

// Fields that got an expiry, and those that were deleted because it lies in the past.
struct FieldExpiryChange {
  std::vector<std::string_view> set, deleted;

  size_t count() const { return set.size() + deleted.size(); }
  // To listeners and replicas: an instant in place of the remaining life, and the outcome in place of conditions.
  void Announce(CommandContext& ctx, std::string_view key, int64_t expiry_ms, bool hash_removed) const;
};

// Replies and returns false while this node has a replica that cannot store the expiry of a field. It would otherwise
// have to be disconnected, and the shard would lose its failover.
bool CheckReplicasStoreFieldExpiry(CommandContext& ctx);

// `command` with `fields` behind it, unless there are none.
void PropagateFields(CommandContext& ctx, std::vector<std::string_view> command,
                     const std::vector<std::string_view>& fields);

}  // namespace tessera
