#include "cluster/copies/own_copy.h"

#include <algorithm>

namespace tessera::cluster {

Copy OwnCopy::Current() const {
  const ReplicationStatus& replication = view_.replication;
  Copy own = {.state = tracker_.state(),
              .disk_fails = replication.disk_fails,
              .offset = replication.data_offset,
              .leftover = replication.leftover,
              .disk_slow = replication.disk_wait_ms >= view_.options.node_timeout_ms / 2};
  if (view_.loading) {
    own.state = CopyState::kStarting;
    if (view_.files_end && ServesSlots(view_.me())) own.offset = *view_.files_end;
  } else if (replication.dataset != Dataset::kWhole) {
    own.state = replication.dataset == Dataset::kLoading ? CopyState::kLoading : CopyState::kForeign;
  } else if (view_.restart) {
    own.state = CopyState::kRestored;
    own.offset = view_.restart->offset.value_or(0);
  }
  return own;
}

void OwnCopy::OnPromoted() {
  tracker_.OnPromoted();
  gap_.reset();
}

void OwnCopy::OnNewPrimary(const NodeView& successor, FormerRole former) {
  const bool has_just_claimed = successor.claims_slots && successor.data_received_ms == view_.now;
  const bool has_same_offset = has_just_claimed && successor.offset == view_.replication.offset;
  // A third node may report the takeover first. The successor's offset is then from before it got the files' end.
  const bool has_same_files = (has_just_claimed && successor.copy.offset == view_.files_end) ||
                              (former.offered_files && successor.copy.offset <= view_.files_end);
  equal_.reset();
  if (has_same_files) {
    equal_ = {view_.now, std::max(successor.offset, *view_.files_end), former.was_primary};
  } else if (Current().state == CopyState::kCurrent && (former.handed_over || has_same_offset)) {
    equal_ = {view_.now, view_.replication.offset, former.was_primary};
  }
  tracker_.OnNewPrimary(view_.now);
  gap_.reset();
}

std::optional<Millis> OwnCopy::StillEqualTo(const NodeView& failed,
                                            std::optional<ReplicationOffset> settled_offset) const {
  if (tracker_.state() != CopyState::kBehind || !equal_) return std::nullopt;
  // Another replica may have confirmed writes of the new primary.
  const auto may_have_more = [&, failover_ms = equal_->at_ms](const NodeView* node) {
    if (node == &view_.me() || node == &failed || node->shard_id != view_.me().shard_id) return false;
    if (Failed(*node) && node->fail_since_ms <= failover_ms) return false;
    const bool has_reported = node->data_received_ms > failed.data_received_ms + view_.options.node_timeout_ms / 2;
    return !has_reported || node->copy.offset > view_.replication.data_offset;
  };
  if (std::ranges::any_of(view_.nodes.all(), may_have_more)) return std::nullopt;
  const bool has_no_new_writes = settled_offset && *settled_offset <= equal_->offset;
  if (has_no_new_writes) return std::max(equal_->at_ms, failed.data_received_ms);
  // Redis would elect a replica that has only changed its primary, but no former primary. A cache prefers any copy.
  const bool failed_soon = failed.data_received_ms - equal_->at_ms <= view_.options.node_timeout_ms;
  const bool may_lose_writes = !equal_->was_primary || view_.options.is_cache;
  return failed_soon && may_lose_writes ? std::optional(equal_->at_ms) : std::nullopt;
}

void OwnCopy::OnNewShard() {
  const ReplicationStatus& replication = view_.replication;
  tracker_.OnNewShard();
  gap_.reset();
  // A group has only one shard, and a member that was configured as a replica counts as a copy of it.
  const bool clean = view_.options.in_group()
                         ? replication.keys != Keys::kOwn
                         : IsPrimary(view_.me()) && replication.keys == Keys::kNone && replication.data_offset == 0;
  joined_clean_ = clean && !view_.loading && replication.dataset == Dataset::kWhole;
}

Decisions OwnCopy::OnFilesLoaded(std::optional<ReplicationOffset> offset) {
  if (!IsReplica(view_.me())) return {};
  if (state() == CopyState::kForeign && joined_clean_ && offset.value_or(0) > 0) {
    // The node synchronised, and stopped before nodes.conf recorded that.
    tracker_ = CopyTracker(CopyState::kBehind);
    tracker_.OnNewPrimary(view_.now);
  } else if (!tracker_.OnFilesLoaded(offset)) {
    return {};
  }
  return {decide::Save::kSoon};
}

Decisions OwnCopy::OnReplicationStatus() {
  const ReplicationStatus& replication = view_.replication;
  const NodeView* followed = primary();
  if (followed == nullptr || !IsPrimary(*followed)) return {};
  if (!replication.primary.empty() && replication.primary != followed->id) return {};  // the shell has not followed yet
  if (replication.dataset != Dataset::kWhole) return WatchGap(*followed);
  if (replication.cannot_follow) equal_.reset();
  Decisions out;
  if (tracker_.OnProgress({.link_up = replication.primary_link_up,
                           .last_io_ms = replication.primary_last_io_ms,
                           .resumed = replication.resumed,
                           .offset = replication.offset,
                           .data_offset = replication.data_offset}))
    out.Add(decide::Save::kSoon);
  out.Append(WatchGap(*followed));
  return out;
}

bool OwnCopy::HasClosed(const Gap& gap, const NodeView& followed) const {
  const ReplicationStatus& replication = view_.replication;
  if (replication.cannot_follow) return false;
  if (gap.was_loading && replication.primary_last_io_ms > gap.since_ms) return true;  // by a full synchronisation
  // The primary may have restarted with less.
  const bool knows_goal = replication.primary_link_up || followed.copy.state == CopyState::kCurrent;
  return knows_goal && replication.offset >= std::min(gap.end, followed.copy.offset);
}

Decisions OwnCopy::WatchGap(const NodeView& followed) {
  const ReplicationStatus& replication = view_.replication;
  const bool loads = replication.dataset == Dataset::kLoading;
  if (gap_ && !loads && HasClosed(*gap_, followed)) {
    gap_.reset();
    return {Notice("This replica has caught up again, and may be elected"), decide::Save::kSoon};
  }
  if (gap_) {
    gap_->was_loading = loads;
    if (replication.cannot_follow || !replication.primary_link_up)
      gap_->end = std::max(gap_->end, followed.copy.offset);
    return {};
  }
  if (loads || !replication.cannot_follow || !Copy{.state = tracker_.state()}.caught_up()) return {};
  gap_ = Gap{.end = followed.copy.offset, .since_ms = view_.now};
  return {Warning("This replica has stopped following {}, because it cannot apply that primary's data. It does not "
                  "stand for election until it has caught up",
                  NodeName(followed)),
          decide::Save::kDurably};
}

Decisions OwnCopy::RequestPrimaryOffset() const {
  if (!tracker_.NeedsPrimaryOffset() || primary() == nullptr) return {};
  return {decide::Ping{primary()}};
}

// In a large cluster, pings between two particular nodes are too rare for this.
Decisions OwnCopy::ReportChange(const Copy& before) const {
  const NodeView& me = view_.me();
  const bool is_same_disk = me.copy.disk_fails == before.disk_fails && me.copy.disk_slow == before.disk_slow;
  if (!IsReplica(me) || (me.copy.state == before.state && is_same_disk)) return {};
  // Every node lists this replica in CLUSTER SLOTS from now on.
  if (me.copy.state == CopyState::kCurrent && before.state != CopyState::kCurrent) return {decide::PongToAll{}};
  Decisions out;
  for (const NodeView* node : view_.nodes.all())
    if (node != &me && node->copy.state != CopyState::kUnknown &&
        (node->id == me.primary || node->primary == me.primary))
      out.Add(decide::Pong{node});
  return out;
}

void OwnCopy::AppendVariables(std::string& text) const {
  if (!IsReplica(view_.me())) return;
  const std::string saved = (has_stopped() ? CopyTracker(CopyState::kBehind) : tracker_).SavedText();
  if (!saved.empty()) text += " copy " + saved;
  if (state() == CopyState::kForeign && joined_clean_) text += " joinedClean 1";
}

bool OwnCopy::ParseVariable(std::string_view name, std::string_view value) {
  if (name == "joinedClean") joined_clean_ = value == "1";
  return name != "copy" || tracker_.Parse(value);
}

}  // namespace tessera::cluster
