// Commands and transactions whose keys are on several shards (docs/internals/transactions.md).
//
//   plan.h       which commands the owners of their keys execute, and which run on copies
//   needs.h      the part of a value that such a copy needs
//   patterns.h   the slots that the patterns of SORT can name
//   copies.h     runs commands on the copies, and collects their effects
//   copies_pool.h  keeps the keyspaces and stacks for that
//   key_guesses.h  the undeclared keys that a script will probably use next
//   loop_keys.h  the same for the keys of a loop
//   shards.h     the shards of one attempt, and the work of each
//   steps.h      the requests and replies of one attempt
//   driver.cc    sends these steps, tries again, and blocks
//   key_waits.h  the requests of a blocked command
//   accounting.h statistics and the slow log
//   wake_order.h the key that a blocked client tries first
//   long_reply.h writes a large reply in slices
//   pause.cc     pauses these transactions for a command on all keys
#pragma once

#include <functional>
#include <string_view>
#include <vector>

#include "server/clients/session.h"
#include "server/proxy/client_stream.h"
#include "server/proxy/rules.h"

namespace tessera::proxy::cross_slot {

// Whether the command works with keys of several slots.
bool IsSupported(const CommandRow& row);

void RunCommand(const Request& request);
// The reply for `finish` has an element for each of the commands, unless it is null or an error.
void RunTransaction(const Request& exec, std::vector<QueuedCommand> commands,
                    std::function<void(std::string_view reply)> finish);
// For a request that its shard has refused with kCrossShardError. `finish` is optional, and as above.
void Repeat(Client& client, const Part& refused, std::function<void(std::string_view reply)> finish = nullptr);
// Calls `forward` when no transaction is half applied, and keeps it so until the request is answered.
void RunBetweenTransactions(const Request& request, void (*forward)(const Request& request));

}  // namespace tessera::proxy::cross_slot
