// A script learns only as it runs which keys it needs. If one is locked or belongs to another shard, the script or its
// transaction is undone, and runs again later or elsewhere. So nothing of it may leave this node before its end: no
// command for the replicas, no message and no keyspace event. It lives within one ExecutionUnit; loop thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/clients/pubsub.h"
#include "server/execution/execution_unit.h"
#include "server/records/stats.h"
#include "server/rows/command.h"
#include "server/store/undo_log.h"

namespace tessera {

class TentativeRun {
 public:
  TentativeRun(Session& session, store::Keyspace& keyspace, ExecutionUnit& unit, PubSub& pubsub, Stats& stats);
  // Makes the changes final, or undoes them after Cancel. The session then keeps its draws for the next run.
  ~TentativeRun();
  TentativeRun(const TentativeRun&) = delete;

  // The `refusal` replaces the reply, and shows the entry node where and when to repeat the request.
  void Cancel(std::string_view refusal) { refusal_ = refusal; }
  bool is_cancelled() const { return !refusal_.empty(); }
  const std::string& refusal() const { return refusal_; }
  // The next run then finds the same idle time and frequency.
  void SaveUsage(int db, std::string_view key) { log_->SaveUsage(db, key); }
  // Ends it early, before a command that cannot be undone.
  void End();

 private:
  Session& session_;
  ExecutionUnit& unit_;
  PubSub& pubsub_;
  Stats& stats_;
  const size_t propagated_before_;
  const uint64_t changes_before_;
  std::optional<store::UndoLog> log_;  // until End
  PubSub::Deferred messages_;
  std::string refusal_;
};

// Such a command changes whole databases, or something else than keys.
inline bool CannotBeUndone(const CommandRow& row) { return row.keys.empty() && row.has(kWrite); }

}  // namespace tessera
