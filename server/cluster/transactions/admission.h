// The gates for one shard's work in a transaction across slots: routing, permissions, WATCH, memory, the disk and the
// replicas. Work that has passed them is not refused later.
#pragma once

#include <string_view>

#include "cluster/transactions/locks.h"
#include "protocol/error.h"
#include "server/execution/context.h"

namespace tessera::transactions {

// `was_routed`: earlier work under the same lock has named all keys. `anchor` is set if the lock is for writing.
Error Admit(CommandContext& ctx, const cluster::transactions::Locks::Request& lock, std::string_view work,
            bool was_routed, cluster::Slot& anchor);

// Whether the reply to this work of a reader may show a change that is not committed.
bool ShowsUncommitted(Services& services, std::string_view work);

// Other replicas would discard the changes together with the records, or look for all keys in one slot.
bool AllReplicasFollowAcrossSlots(Services& services);

}  // namespace tessera::transactions
