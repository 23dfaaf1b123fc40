// The checks between a client's request and its handler: the state of the server, its disk, its cluster and its
// replicas, the state of the client, and the user's permissions. They change nothing, except that they may evict keys.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "server/clients/held_requests.h"
#include "server/clients/session.h"
#include "server/execution/footprint.h"
#include "server/execution/gatekeeper.h"
#include "server/execution/services.h"
#include "server/replication/copy/target_state.h"
#include "server/rows/command.h"

namespace tessera {

class Gates final : public Gatekeeper {
 public:
  // `services` may still be under construction.
  explicit Gates(Services& services) : services_(services), copy_(services.keyspace) {}

  Verdict Judge(Session& session, const CommandRow& row, Argv argv, int64_t now_us, Error& refusal) override;
  bool PassesAgain(Session& session, const CommandRow& row, Argv argv) override;
  bool AreOpenToReads(int64_t now_us) override;
  bool ServesRead(const Session& session, uint16_t slot) const override;
  Error Refusal(Session& session, const CommandRow& row, Argv argv) override;
  Error WriteRefusal(const Write& write) const override;
  bool IsStale() const override;
  Error RefusalWithoutCopy(const CommandRow& row) const override;
  bool IsFull() override;
  Route RouteOf(Session& session, const CommandRow& row, Argv argv) override;
  bool HasAllKeys() const override;
  bool HasLocks() const override;
  bool IsLocked(const Session& session, const CommandRow& row, Argv argv) override;
  bool MustWait(const Session& session, const CommandRow& row, Argv argv, int64_t now_us) override;
  bool HoldImportBack(Session& source, int64_t now_us) override;
  std::string ImportRefusal(Session& source, const CommandRow& row, Argv argv) override;
  void EndImport(Session& session, std::string_view why) override;

 private:
  Verdict JudgeInFull(Session& session, const CommandRow& row, Argv argv, int64_t now_us, Error& refusal);
  Error RefusalOf(Session& session, const CommandRow& row, Argv argv, bool may_evict);
  bool PassesWithOtherKeys(Session& session, const CommandRow& row, Argv argv);
  void CheckClosedToReads(const Session& session, const CommandRow& row, int64_t now_us);

  // A quick test for whether ObstacleToKeys can find anything.
  bool AreKeysBusy() const;
  std::optional<Obstacle> ObstacleToKeys(const Session& session, const Footprint& footprint);
  bool MustWaitForKeys(const Session& session, const CommandRow& row, Argv argv);
  Verdict JudgeKeys(Session& session, const CommandRow& row, Argv argv, int64_t now_us, Error& refusal);
  Verdict JudgeValues(Session& session, const CommandRow& row, Argv argv, Error& refusal);
  bool AwaitsNewPrimary(const Session& session, const CommandRow& row, Argv argv) const;
  Verdict HoldForPause(Session& session, int64_t now_us);
  Verdict Hold(Session& session, Obstacle::Reason reason, int64_t now_us);
  bool RunsWrite(const Session& session, const CommandRow& row, Argv argv) const;
  bool WaitsForLongCommand(Session& session, const CommandRow& row, Argv argv, int64_t now_us);
  bool WaitsForMemory(const Session& session, const CommandRow& row, Argv argv);
  Verdict JudgeUnsaved(Session& session, const CommandRow& row, Argv argv, int64_t now_us, Error& refusal);
  bool IsPaused(const Session& session, const CommandRow& row, Argv argv, int64_t now_ms) const;

  // The owner of the keys checks its own state. A client of proxy-port does not depend on this node's data or role.
  Error RefusalOnProxyPort(const Session& session, const CommandRow& row) const;
  // The reply if another node must serve the request: in a cluster, in a group, or after CLIENT CAPA REDIRECT.
  Error Redirection(Session& session, const CommandRow& row, Argv argv);
  // Buffered input is not counted as used memory, except for the `request_bytes` of a command that may store them.
  bool IsFullFor(size_t request_bytes);

  // The disk, the replicas and the role of this node.
  Error RefusalOfAnyWrite(const CommandRow* row) const;

  Services& services_;
  const copy::TargetState copy_;
  FootprintBuilder footprints_{services_};
  Session any_client_{0};  // for AreOpenToReads
  bool was_full_ = false;  // at the last eviction
};

}  // namespace tessera
