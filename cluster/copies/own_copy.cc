// This node's copy of the data (copy.h): how the core learns its state, and reports it to the other nodes of the shard.
#include "cluster/core/core_impl.h"

namespace tessera::cluster {

Copy Core::Impl::OwnCopy() const {
  Copy own = {.state = copy.state(),
              .disk_fails = replication.disk_fails,
              .offset = replication.data_offset,
              .leftover = replication.leftover};
  if (loading) {
    own.state = CopyState::kStarting;
  } else if (replication.dataset != Dataset::kWhole) {
    own.state = replication.dataset == Dataset::kLoading ? CopyState::kLoading : CopyState::kForeign;
  } else if (restart) {
    own.state = CopyState::kRestored;
    own.offset = restart->files.offset.value_or(0);
  }
  return own;
}

void Core::Impl::OnNewShard() {
  copy.OnNewShard();
  // A group has only one shard, and a member that was configured as a replica counts as a copy of it.
  const bool clean = options.in_group()
                         ? replication.keys != Keys::kOwn
                         : IsPrimary(*me) && replication.keys == Keys::kNone && replication.data_offset == 0;
  joined_clean = clean && !loading && replication.dataset == Dataset::kWhole;
}

void Core::Impl::OnFilesLoaded(const SlotsWithKeys& event) {
  // The node synchronised, and stopped before nodes.conf recorded that.
  if (IsReplica(*me) && copy.state() == CopyState::kForeign && joined_clean && event.offset.value_or(0) > 0) {
    copy = CopyTracker(CopyState::kBehind);
    copy.OnNewPrimary(now);
    WantSave();
  }
  if (IsReplica(*me) && copy.OnFilesLoaded(event.offset)) WantSave();
  if (ServesSlots(*me) || (IsPrimary(*me) && in_sync.ShardImports()))
    restart = Restart{.files = {.offset = in_sync.OffsetAtRestart(event.offset), .has_keys = event.slots.any()},
                      .loaded_ms = now};
}

void Core::Impl::TrackCopy() {
  const NodeView* primary = IsReplica(*me) ? PrimaryOf(*me) : nullptr;
  if (primary == nullptr || !IsPrimary(*primary) || replication.dataset != Dataset::kWhole) return;
  if (!replication.primary.empty() && replication.primary != primary->id) return;  // the shell has not followed yet
  if (copy.OnProgress({.link_up = replication.primary_link_up,
                       .last_io_ms = replication.primary_last_io_ms,
                       .resumed = replication.resumed,
                       .offset = replication.offset,
                       .data_offset = replication.data_offset}))
    WantSave();
}

void Core::Impl::RequestPrimaryOffset() {
  const NodeView* primary = IsReplica(*me) ? PrimaryOf(*me) : nullptr;
  if (primary != nullptr && copy.NeedsPrimaryOffset() && primary->outbound_connected && primary->ping_sent_ms == 0)
    SendPing(primary->outbound, MessageType::kPing);
}

// In a large cluster, pings between two particular nodes are too rare for this.
void Core::Impl::ReportCopyIfChanged() {
  const Copy own = OwnCopy();
  const Copy before = std::exchange(me->copy, own);
  if (!IsReplica(*me) || (own.state == before.state && own.disk_fails == before.disk_fails)) return;
  for (const NodeView* node : AllNodes())
    if (node != me && node->copy.state != CopyState::kUnknown && node->outbound_connected &&
        (node->id == me->primary || node->primary == me->primary))
      SendPing(node->outbound, MessageType::kPong);
}

}  // namespace tessera::cluster
