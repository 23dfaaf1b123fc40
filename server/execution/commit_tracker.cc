#include "server/execution/commit_tracker.h"

#include <algorithm>
#include <utility>

#include "server/rows/command_table.h"

namespace tessera {
namespace {

// Whether a command can show data other than that of the keys it names.
bool ShowsAnyData(const CommandRow& row) {
  if (row.has(kShowsAnyKey | kEndsTransaction)) return true;
  if (row.group == Group::kScripting) return !row.has(kAllowBusy);
  return row.keys.empty() && row.has(kReadOnly | kWrite);
}

}  // namespace

CommitTracker::~CommitTracker() {
  if (tracks()) keyspace_.RemoveObserver(this);
}

void CommitTracker::StartTracking() {
  if (tracks()) return;
  keys_.emplace(keyspace_.hash_prefixes());
  keyspace_.AddObserver(this);
  closed_ = committed_ = stream_.position();
  barrier_.set_tracks_replies(true);
}

void CommitTracker::StopTracking() {
  // Held replies may wait for the disk to reach the open batch.
  if (batch_has_keys_) stream_.SkipPosition();
  keys_.reset();
  keyspace_.RemoveObserver(this);
  batches_.clear();
  batch_has_keys_ = false;
  barrier_.set_tracks_replies(false);
}

bool CommitTracker::FollowDiskSlowly(bool holds_replies, int64_t now_ms) {
  for_disk_ = holds_replies;
  if (on_) return false;
  if (!holds_replies) {
    StopTracking();
    return true;
  }
  if (!tracks()) {
    StartTracking();
    // Earlier changes may not be synced yet, and their keys are unknown.
    if (barrier_.Unmet(ReplyBarrier::Only(ReplyBarrier::kDisk), {closed_, closed_}) != 0) ChangeAll();
  }
  const bool skips = CloseBatch(now_ms);
  CommitBatches(INT64_MAX);
  return skips;
}

void CommitTracker::Start() {
  on_ = true;
  StartTracking();
  ChangeAll();
  barrier_.Report(ReplyBarrier::kReplicas, {.scope = ReplyBarrier::Scope::kAll, .reached = committed_});
}

void CommitTracker::Stop() {
  on_ = timed_out_ = refuses_writes_ = false;
  if (!for_disk_) StopTracking();
  barrier_.Report(ReplyBarrier::kReplicas, {});
}

void CommitTracker::Abandon() {
  barrier_.Lose(ReplyBarrier::kReplicas, "this node is no longer the primary, and held messages may be undone");
  Stop();
}

void CommitTracker::NoteChange() {
  ++key_changes_;
  if (!std::exchange(batch_has_keys_, true)) barrier_.set_message_position(closed_ + 1);
}

void CommitTracker::OnChange(int /*db*/, uint16_t /*slot*/, std::string_view key, store::ChangeKind kind) {
  if (kind == store::ChangeKind::kForm) return;
  NoteChange();
  keys_->Add(key, closed_ + 1, committed_);
}

void CommitTracker::ChangeAll() {
  NoteChange();
  keys_->AddAll(closed_ + 1);
}

void CommitTracker::ChangeSlot(uint16_t slot) {
  NoteChange();
  keys_->AddSlot(slot, closed_ + 1);
}

StreamPosition CommitTracker::DependencyOf(const CommandRow& row, std::span<const std::string_view> argv,
                                           bool changed) {
  if (!has_pending()) return 0;
  if (changed || ShowsAnyData(row)) return Latest();
  if (row.keys.empty() || row.has(kPubsub)) return 0;
  StreamPosition position = 0;
  for (const RequestKey& key : request_keys_.Find(row, argv))
    position = std::max(position, keys_->PositionOf(key.name, committed_));
  return position > committed_ ? position : 0;
}

bool CommitTracker::CloseBatch(int64_t now_ms) {
  // Keys can change without a byte in the stream, for example while the stream has no reader.
  const bool skips = std::exchange(batch_has_keys_, false) && stream_.position() == closed_;
  if (skips) stream_.SkipPosition();
  const bool changed = stream_.position() != closed_;
  if (changed) {
    closed_ = stream_.position();
    // A batch that waits for long takes in the later ones, so that the list stays short.
    if (timed_out_ && batches_.size() > 1) batches_.pop_back();
    batches_.push_back({closed_, stream_.offset(), now_ms});
  }
  // Events and invalidations are written in the iteration of their change, and submitted in the next at the latest.
  barrier_.set_message_position(std::exchange(last_iteration_changed_, changed) || changed ? closed_ : 0);
  return skips;
}

void CommitTracker::CommitBatches(int64_t confirmed) {
  constexpr auto kOthers = ReplyBarrier::Only(ReplyBarrier::kDisk) | ReplyBarrier::Only(ReplyBarrier::kLease);
  for (; !batches_.empty(); batches_.pop_front()) {
    const Batch& batch = batches_.front();
    if (batch.offset > confirmed || barrier_.Unmet(kOthers, {batch.position, batch.position}) != 0) break;
    committed_ = batch.position;
  }
  keys_->OnCommitted(committed_);
}

void CommitTracker::Commit(std::optional<int64_t> confirmed, int64_t now_ms, int64_t timeout_ms) {
  CommitBatches(confirmed.value_or(-1));
  timed_out_ = lag_ms(now_ms) >= timeout_ms;
  barrier_.Report(ReplyBarrier::kReplicas,
                  {.scope = ReplyBarrier::Scope::kAll, .reached = committed_, .failed = timed_out_});
}

}  // namespace tessera
