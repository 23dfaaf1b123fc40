// The checks between a client's request and its handler, as the dispatcher sees them. Whether a command may run is
// known only above them, by the whole server: frontend/gates.h answers.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "protocol/error.h"
#include "server/clients/session.h"
#include "server/execution/route.h"
#include "server/rows/command.h"

namespace tessera {

inline constexpr std::string_view kOutOfMemoryRefusal = "OOM command not allowed when used memory > 'maxmemory'.";

class Gatekeeper {
 public:
  using Argv = std::span<const std::string_view>;
  virtual ~Gatekeeper() = default;

  // All checks of a new request. With kHoldBack, it waits in HeldRequests.
  enum class Verdict : uint8_t { kPass, kRefuse, kHoldBack };
  virtual Verdict Judge(Session& session, const CommandRow& row, Argv argv, int64_t now_us, Error& refusal) = 0;
  // Whether a read that has just passed does so with these arguments too. Nothing is counted or logged.
  virtual bool PassesAgain(Session& session, const CommandRow& row, Argv argv) = 0;

  // The gates of plain reads on I/O threads. The first checks the server's state, and may evict keys. If it returns
  // true, any thread may call the second until anything changes. The caller checks the client's state and permissions.
  virtual bool AreOpenToReads(int64_t now_us) = 0;
  virtual bool ServesRead(const Session& session, uint16_t slot) const = 0;

  // The reply of the first gate that refuses. The cluster's replies have the code kNotServedHere or kKeyIsMoving.
  virtual Error Refusal(Session& session, const CommandRow& row, Argv argv) = 0;

  // What a write needs. Clients, scripts and the work of a transaction across shards all ask WriteRefusal.
  struct Write {
    bool changes_data = true;  // which depends on the disk, the replicas and the role of this node
    bool needs_memory = false;
    bool uses_other_database = false;  // than 0
    const CommandRow* row = nullptr;   // some commands are allowed where other writes are not
    bool is_of_copy = false;           // or of a migration; the read-only target of a copy accepts it
  };
  // It evicts nothing, and uses the result of the last IsFull.
  virtual Error WriteRefusal(const Write& write) const = 0;
  // A replica that has lost its primary, and is not to answer then.
  virtual bool IsStale() const = 0;
  // For a read on a group's replica that has never had its primary's data.
  virtual Error RefusalWithoutCopy(const CommandRow& row) const = 0;
  // Evicts keys if necessary. Returns true if the memory is still full.
  virtual bool IsFull() = 0;
  // Only in a cluster.
  virtual Route RouteOf(Session& session, const CommandRow& row, Argv argv) = 0;
  virtual bool HasAllKeys() const = 0;
  // Whether MIGRATE or transactions across slots have locked any keys, or keys of the command. Only in a cluster.
  virtual bool HasLocks() const = 0;
  virtual bool IsLocked(const Session& session, const CommandRow& row, Argv argv) = 0;

  // Whether Judge would hold the command back: for a pause, a migration, a lock or a claim.
  virtual bool MustWait(const Session& session, const CommandRow& row, Argv argv, int64_t now_us) = 0;

  // Returns true if the next command of an atomic slot import waits in HeldRequests.
  virtual bool HoldImportBack(Session& source, int64_t now_us) = 0;
  // Why the source of such an import may not run this command; empty = it may.
  virtual std::string ImportRefusal(Session& source, const CommandRow& row, Argv argv) = 0;
  // Fails the import, because one of the source's commands could not be executed.
  virtual void EndImport(Session& session, std::string_view why) = 0;
};

}  // namespace tessera
