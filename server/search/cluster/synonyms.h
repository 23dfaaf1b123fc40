// FT.SYNUPDATE in a cluster, for an index with many synonyms. Only the new terms travel, as an amendment of the
// definition (server/cluster/shards/shared_catalog.h). The other primaries receive:
//
//   FT._APPLY SYNONYMS version previous-version index group [SKIPINITIALSCAN] term...
//
// Replicas and the AOF receive two commands. The second has no terms, so it changes no synonyms.
//
//   FT.SYNUPDATE index group [SKIPINITIALSCAN] term...
//   FT.SYNUPDATE index tessera-version:VERSION SKIPINITIALSCAN
#pragma once

#include <string_view>

#include "server/execution/context.h"

namespace tessera::search {

struct LiveIndex;

inline constexpr std::string_view kSynonymsTask = "SYNONYMS";

// Runs FT.SYNUPDATE as an amendment, or records the version that it carries. Returns false if neither applies.
bool AmendSynonyms(CommandContext& ctx, LiveIndex& live);
// FT._APPLY SYNONYMS
void ApplySynonyms(CommandContext& ctx);

}  // namespace tessera::search
