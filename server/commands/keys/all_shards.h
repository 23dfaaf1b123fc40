// DBSIZE, KEYS, RANDOMKEY and SCAN for the clients of proxy-port, which see the keys of all shards.
//
// A cursor of SCAN has 53 bits, because some clients read it as a floating-point number:
//
//   tag (20 bits), position (19 bits), slot (14 bits)
//
// The entry node sends the command to the owner of the slot. A position depends on the node's hash seed, which the tag
// stands for. So after a failover or a migration, the new owner starts that slot again. The reply has a third element
// for the entry node: the part of COUNT that is left when the next slot belongs to another shard.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/execution/context.h"

namespace tessera::all_shards {

// Whether DBSIZE, KEYS or RANDOMKEY must be passed to Query.
bool AreNeeded(const CommandContext& ctx);
void Query(CommandContext& ctx);

struct ScanOptions {
  std::string_view pattern;
  std::optional<std::string_view> type;
  int64_t count;
};
void Scan(CommandContext& ctx, const ScanOptions& options);

// CLUSTER SHARDKEYS envelope... command slot pattern [type]: the part of one shard.
void AnswerPart(CommandContext& ctx);

}  // namespace tessera::all_shards
