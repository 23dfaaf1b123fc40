// The events and the propagated commands for hash fields that expire or get an expiry.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "server/commands/hashes/hash_view.h"

namespace tessera {

// Fields that got an expiry, and those that were deleted because it lies in the past.
struct FieldExpiryChange {
  std::vector<std::string_view> set, deleted;

  size_t count() const { return set.size() + deleted.size(); }
  // To listeners and replicas: an instant in place of the remaining life, and the outcome in place of conditions.
  void Announce(CommandContext& ctx, std::string_view key, int64_t expiry_ms, bool hash_removed) const;
};

// `command` with `fields` behind it, unless there are none.
void PropagateFields(CommandContext& ctx, std::vector<std::string_view> command,
                     const std::vector<std::string_view>& fields);

}  // namespace tessera
