// Charges commands to their slots for CLUSTER SLOT-STATS, by the rules that Redis 8 and Valkey 9 share:
//   bytes in    the request. A queued command is charged when it is queued; MULTI and EXEC are charged at EXEC.
//   bytes out   the reply, and the propagated commands once for each replica. After each command of a transaction the
//               whole reply of EXEC so far is charged.
// Owned by the Dispatcher, which calls it only while slots are counted. Loop thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "server/clients/session.h"
#include "server/rows/command.h"
#include "server/rows/request_keys.h"

namespace tessera {

namespace store {
class Keyspace;
}
class ExecutionUnit;
struct KeyUsage;

class SlotMeter {
 public:
  using Request = std::span<const std::string_view>;

  SlotMeter(KeyUsage& usage, const ExecutionUnit& unit, const store::Keyspace& keyspace)
      : usage_(usage), unit_(unit), keyspace_(keyspace) {}

  void OnQueued(Session& session, const CommandRow& row, Request request);
  // EXEC has executed a command of a transaction in `slot`, and has replied `reply_bytes` so far.
  void OnTransactionStep(int slot, size_t reply_bytes);
  // Does nothing for a command inside a transaction.
  void OnExecuted(const Session& session, const CommandRow& row, Request request, int64_t duration_us,
                  size_t reply_bytes);
  // The command that was executed last has added so many bytes to the replication stream.
  void OnPropagated(int64_t bytes);

 private:
  int SlotOf(const CommandRow& row, Request request);  // -1: it has no key

  KeyUsage& usage_;
  const ExecutionUnit& unit_;
  const store::Keyspace& keyspace_;
  int transaction_slot_ = -1;  // of the running EXEC
  int last_slot_ = -1;         // of the command that was executed last
  RequestKeys request_keys_;
};

}  // namespace tessera
