// Keeps replicas informed of the slots that move key by key (the MIGRATING and IMPORTING marks), so that a promoted
// replica continues the move.
//
// The primary sends each change of its marks as CLUSTER SETSLOT in the replication stream, as Valkey does. A mark
// therefore arrives before the keys that move under it. The commands are not written to the AOF, and replicas that do
// not understand them get a PING instead (replication/stream_filter.h).
//
// Marks belong to a replication history. A replica drops them when it joins another history or loads a snapshot, and
// the primary repeats all of its marks whenever a replica connects. With synchronous replication a replica may have to
// take over before the repetition arrives, so it keeps its marks until then. Owned by ClusterShell; loop thread.
#pragma once

#include <map>
#include <set>
#include <span>
#include <string_view>

#include "cluster/core.h"
#include "server/execution/services.h"

namespace tessera {

class ReplicationStream;

class SlotMarks {
 public:
  SlotMarks(Services& services, ReplicationStream& stream) : services_(services), stream_(stream) {}

  // Called when the dataset is loaded. Nothing is sent before.
  void Start();
  void Cron();

  // ---- as a primary
  void SendChanges();
  void SendAll();
  // CLUSTER SETSLOT STABLE also clears a mark that only a replica has.
  void SendStable(cluster::Slot slot);

  // ---- as a replica
  // `argv` is a CLUSTER SETSLOT command of the primary.
  void Apply(std::span<const std::string_view> argv);
  // Primaries that send no marks (Redis) show an import only by the keys that arrive.
  void KeyImported(cluster::Slot slot);
  // The primary has begun to import these slots atomically. Their keys are copies until it owns the slots.
  void CopiesArrive(const cluster::SlotSet& slots);

 private:
  void Send(cluster::Slot slot, const cluster::SlotMark& mark);
  void Apply(cluster::Slot slot, const cluster::SlotMark& mark);
  void ApplySnapshotMarks(std::string_view text);
  void JoinHistory(bool from_snapshot, std::string_view snapshot_marks);
  void DropUnrepeatedMarks();

  Services& services_;
  ReplicationStream& stream_;
  bool started_ = false;
  bool repeat_ = false;                 // the next SendChanges also sends the marks that have not changed
  cluster::MarksBySlot sent_;           // as the replicas know them
  cluster::MarksBySlot pending_;        // received, but they name a node that this replica does not know yet
  std::set<cluster::Slot> unrepeated_;  // marks from before this replica joined the primary's history
};

}  // namespace tessera
