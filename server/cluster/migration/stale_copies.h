// With synchronous replication: deletes the copies that an interrupted MIGRATE may have left on the target.
//
// While a slot is migrating, the source's key counts, and clients go to the target only for missing keys. A second copy
// there would appear as soon as the source's key is deleted. So a slot is suspect after a MIGRATE with an unknown
// outcome, and after a promotion or a restart, which forget what was under way. The source then refuses writes to the
// slot until it has done this on the target:
//
//   1. It closes the connections of earlier attempts, which may still deliver commands. They all have one name.
//   2. It waits for a commit, which proves that it is still the primary. A later successor will therefore close this
//      connection too. MIGRATE does the same before it sends keys.
//   3. It deletes every key of the slot that it has itself.
//
// A source that has restarted, or was promoted by force, may have gone back to keys that it had moved already. Clients
// may have changed those on the target since. Such a source deletes only the copies that equal its own keys.
//
// Owned by ClusterShell; loop thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/core.h"
#include "protocol/resp_reply.h"
#include "server/execution/services.h"
#include "server/replication/migrator.h"

namespace tessera {

class EventLoop;

inline constexpr std::string_view kMigrateConnectionPrefix = "tessera-migrate-";

class StaleCopies {
 public:
  StaleCopies(EventLoop& loop, Services& services) : loop_(loop), services_(services) {}

  // None if a MIGRATE in this slot need not follow the rules above.
  std::optional<Migrator::Guard> GuardOfMigrate(cluster::Slot slot);
  // For a new or restarted primary.
  void Suspect(const cluster::SlotSet& slots, bool may_be_outdated);
  bool IsSuspect(cluster::Slot slot) const { return suspect_.test(slot) && Guards(slot); }
  void Cron();

 private:
  struct Job;
  using Step = void (StaleCopies::*)();
  using OnKeyReply = void (StaleCopies::*)(const std::string& key, const protocol::Reply& reply);

  bool Guards(cluster::Slot slot) const;
  void Start(cluster::Slot slot, const cluster::NodeView& target);
  void AwaitCommit();
  void NextBatch();
  // Sends `command` for each key of the batch.
  void SendForKeys(std::string_view command, OnKeyReply on_reply, Step next);
  void OnDump(const std::string& key, const protocol::Reply& reply);
  void DeleteBatch();
  void OnDeleted(const std::string& key, const protocol::Reply& reply);
  void Finish();
  void Fail(std::string_view why);

  EventLoop& loop_;
  Services& services_;
  cluster::SlotSet suspect_;
  cluster::SlotSet outdated_;  // this node's keys may be older than the target's
  std::shared_ptr<Job> job_;   // one slot at a time
  cluster::Slot last_slot_ = 0;
  int64_t retry_ms_ = 0, warned_ms_ = 0;  // monotonic
};

}  // namespace tessera
