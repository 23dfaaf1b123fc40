// Commands and transactions whose keys are in several slots (docs/internals/transactions.md).
//
//   plan.h       which commands the owners of their keys execute, and which run on copies
//   needs.h      the part of a value that such a copy needs
//   patterns.h   the slots that the patterns of SORT can name
//   copies.h     runs commands on the copies, and collects their effects
//   shards.h     the shards of one attempt, and the work of each
//   driver.cc    sends the coordinator's steps, tries again, and blocks
//   pause.cc     pauses these transactions for a command on all keys
#pragma once

#include <functional>
#include <string_view>
#include <vector>

#include "server/clients/session.h"
#include "server/proxy/rules.h"

namespace tessera::proxy::cross_slot {

// Whether the command works with keys of several slots.
bool IsSupported(const CommandRow& row);

void RunCommand(const Request& request);
// The reply for `finish` has an element for each of the commands, unless it is null or an error.
void RunTransaction(const Request& exec, std::vector<QueuedCommand> commands,
                    std::function<void(std::string_view reply)> finish);
// Calls `forward` when no transaction is half applied, and keeps it so until the request is answered.
void RunBetweenTransactions(const Request& request, void (*forward)(const Request& request));

}  // namespace tessera::proxy::cross_slot
