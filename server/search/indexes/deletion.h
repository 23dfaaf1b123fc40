// Deletes this node's documents of an index, for FT.DROPINDEX DD.
//
// The documents go first, in slices, and the index last. So no new index of the same name can lose documents, and an
// interrupted command can be repeated. Each slice is a new call of the command, which passes the checks of a write
// again.
#pragma once

#include <memory>

#include "protocol/error.h"
#include "server/execution/context.h"
#include "server/search/indexes/live_index.h"

namespace tessera::search {

// For a command without the flag kWrite: why this node may not delete the documents now.
Error DeletionRefusal(CommandContext& ctx, const LiveIndex& live);
// Deletes for one slice, or to the end if the client cannot be blocked. Returns true when no document is left. It
// deletes nothing while writes have to wait for a migration.
bool DeleteDocuments(CommandContext& ctx, LiveIndex& live);
// Whether a deletion has had a slice just now.
bool IsDeleting(const CommandContext& ctx, const LiveIndex& live);
// Blocks the client, and calls its command again with these arguments after other clients have been served. If
// `required` is given and has been dropped by then, the command fails instead.
void CallAgainSoon(CommandContext& ctx, Argv argv, std::shared_ptr<LiveIndex> required);

// Deletes a key of database 0, and propagates that. Returns false if clients see no such key.
bool DeleteDocument(CommandContext& ctx, std::string_view key);

}  // namespace tessera::search
