// Connects the core's in-sync set (cluster/in_sync.h) with the replication links and the commit tracker.
//
// A replica whose primary replicates synchronously acknowledges at the end of every loop iteration in which it has made
// progress, and names itself:
//
//   REPLCONF ACK offset FACK offset NODE id INCARNATION n CONFIRM offset
//
// CONFIRM is what the replica has applied. With appendfsync always, it is what the replica has synced. A replica with
// sync-eligible no sends the plain acknowledgement. Owned by ClusterShell; loop thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "cluster/core.h"
#include "server/execution/services.h"

namespace tessera {

class EventLoop;

class SyncReplication {
 public:
  SyncReplication(EventLoop& loop, Services& services) : loop_(loop), services_(services) {}

  // After every call of the core, before any command can run.
  void FollowCore(const cluster::Core& core);
  // Before replies are sent.
  void EndIteration(const cluster::Core& core);
  cluster::Confirmations Confirmations() const;
  // Empty, or the error for a write that must not be executed now.
  std::string_view WriteRefusal(const cluster::Core& core) const;

 private:
  std::optional<int64_t> ConfirmedOffset(const cluster::InSyncState& state) const;

  EventLoop& loop_;
  Services& services_;
  uint64_t reign_ = 0;
};

}  // namespace tessera
