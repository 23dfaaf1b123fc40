#include "server/durability/aof_feed.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "server/base/clock.h"
#include "server/base/reused_buffer.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"

namespace tessera {
namespace {

constexpr int64_t kAofRetryMs = 1000;
constexpr int64_t kEverySecondMs = 1000;
constexpr int64_t kSlowSyncMs = 2000;
// The longest that an idle loop blocks in WaitForBatch. The cluster bus and the replicas must not depend on the disk.
constexpr int64_t kBatchWaitMaxUs = 1000;
constexpr size_t kBufferKept = 1 << 20;

}  // namespace

void AofFeed::Use(persistence::AofLog* log) {
  ++generation_;
  log_ = log;
  const bool broken = abandoned_ && log != nullptr;
  syncing_ = abandoned_ = false;
  buffer_.clear();
  if (log != nullptr) log_base_ = appended_ - log->appended_offset();
  if (broken) {
    sync_broken_ = true;
    broken_up_to_ = log->appended_offset();
  } else {
    sync_broken_ = false;
    // Held replies refer to the previous log, so they are released.
    synced_ = appended_;
    checkpoints_.clear();
    synced_position_ = barrier_.position();
    disk_failing_ = failed_before_this_turn_ = false;
    failure_ = {};
  }
  Refresh();
}

void AofFeed::Abandon(const persistence::Status& why) {
  failure_ = why;
  ++generation_;
  if (log_ != nullptr) appended_ = log_base_ + log_->appended_offset() + buffer_.size();
  log_ = nullptr;
  syncing_ = sync_broken_ = false;
  abandoned_ = true;
  Empty(buffer_, 0);
}

void AofFeed::Refresh() {
  holds_replies_ = (log_ != nullptr || abandoned_) && config_.appendfsync == config::AppendFsync::kAlways;
  if (log_ != nullptr) appended_ = log_base_ + log_->appended_offset() + buffer_.size();
  if (log_ != nullptr && !sync_broken_) synced_ = log_base_ + log_->synced_offset();
  ReportProgress();
  barrier_.CheckWaiters();
}

void AofFeed::ReportProgress() {
  using Scope = ReplyBarrier::Scope;
  if (!holds_replies_) {
    checkpoints_.clear();
  } else if (barrier_.position() != (checkpoints_.empty() ? synced_position_ : checkpoints_.back().position)) {
    checkpoints_.push_back({fed(), barrier_.position()});
  }
  for (; !checkpoints_.empty() && checkpoints_.front().fed <= synced_; checkpoints_.pop_front())
    synced_position_ = checkpoints_.front().position;
  const Scope scope = !holds_replies_ ? Scope::kNone : disk_failing_ ? Scope::kHeldWrites : Scope::kAll;
  barrier_.Report(ReplyBarrier::kDisk, {.scope = scope, .reached = synced_position_});
}

void AofFeed::PublishSynced() {
  if (log_ == nullptr || sync_broken_ || synced_ == log_base_ + log_->synced_offset()) return;
  synced_ = log_base_ + log_->synced_offset();
  ReportProgress();
  barrier_.CheckWaiters();
}

void AofFeed::EndOfTurn() {
  // Replies of the turn in which the disk began to refuse wait: their writes are not on disk.
  disk_failing_ = failed_before_this_turn_ && !last_write_ok();
  failed_before_this_turn_ = !last_write_ok();
  if (holds_replies_) ReportProgress();
}

bool AofFeed::Write(int64_t now_ms) {
  if (log_ == nullptr) return true;
  if (buffer_.empty()) return true;
  appended_ = log_base_ + log_->appended_offset() + buffer_.size();
  if (!last_write_ok() && now_ms - last_try_ms_ < kAofRetryMs) return false;
  last_try_ms_ = now_ms;
  const persistence::Status status = log_->Append(buffer_);
  if (!status.ok()) {
    if (last_write_ok())
      log::Warning(
          "Cannot write to the append-only file: {}. Writes are refused until this succeeds; retrying every second.",
          status.text());
    failure_ = status;
    return false;
  }
  if (!sync_broken_) {
    if (!last_write_ok()) log::Notice("The append-only file can be written again; writes are accepted");
    failure_ = {};
  }
  Empty(buffer_, kBufferKept);
  return true;
}

void AofFeed::SyncIfDue(int64_t now_ms, bool background_writing) {
  if (log_ == nullptr || sync_broken_ || config_.appendfsync == config::AppendFsync::kNo) return;
  if (log_->synced_offset() >= log_->appended_offset()) {
    next_sync_us_ = 0;  // No other client was writing, so the next write has nobody to wait for.
    return PublishSynced();
  }
  const bool always = config_.appendfsync == config::AppendFsync::kAlways;
  if (!always && config_.no_appendfsync_on_rewrite && background_writing) return;
  if (syncing_) {
    if (!delay_counted_ && now_ms - sync_started_ms_ > kSlowSyncMs) {
      delay_counted_ = true;
      ++delayed_syncs_;
      log::Notice("Syncing the append-only file takes too long (disk is busy?); writing continues without waiting");
    }
    return;
  }
  if (always && next_sync_us_ > MonotonicUs()) return loop_.BeforeSleeping([this] { WaitForBatch(); });
  if (always || now_ms - sync_started_ms_ >= kEverySecondMs) StartSync(now_ms);
}

// With appendfsync always, no reply can leave until the next sync has ended. An idle loop therefore waits here instead
// of waking up for each request.
void AofFeed::WaitForBatch() {
  if (syncing_) return sync_thread_.DrainFor(std::chrono::microseconds(kBatchWaitMaxUs));
  if (next_sync_us_ == 0) return;
  const int64_t wait_us = std::min(std::exchange(next_sync_us_, 0) - MonotonicUs(), kBatchWaitMaxUs);
  std::this_thread::sleep_for(std::chrono::microseconds(wait_us));
  loop_.Post([] {});  // The end of the next loop iteration starts the sync.
}

void AofFeed::StartSync(int64_t now_ms) {
  syncing_ = true;
  delay_counted_ = false;
  sync_started_ms_ = now_ms;
  sync_started_us_ = MonotonicUs();
  auto point = log_->SyncPoint();
  auto status = in_flight_ = std::make_shared<persistence::Status>();
  next_sync_us_ = 0;
  if (holds_replies_) loop_.BeforeSleeping([this] { WaitForBatch(); });
  sync_thread_.Run([point, status] { *status = point.file->Sync(); },
                   [this, point, status, generation = generation_] {
                     loop_.BeforeSleeping(nullptr);
                     if (generation == generation_) SyncEnded(*status, point);
                   });
}

void AofFeed::SyncEnded(const persistence::Status& status, const persistence::AofSyncPoint& point) {
  syncing_ = false;
  const int64_t now_us = MonotonicUs(), took_us = now_us - sync_started_us_;
  if (on_sync_took && config_.appendfsync == config::AppendFsync::kAlways) on_sync_took(took_us);
  if (!status.ok()) return SyncFailed(status);
  log_->MarkSynced(point);
  PublishSynced();
  // Group commit: the clients that get their replies now will probably write again. A short delay lets them share the
  // next sync with the clients that are already waiting.
  next_sync_us_ = now_us + std::min(took_us / 2, kBatchWaitMaxUs);
}

void AofFeed::SyncFailed(const persistence::Status& status) {
  broken_up_to_ = log_->appended_offset();
  if (sync_broken_) return;
  log::Warning("Cannot sync the append-only file: {}. Writes are refused until the file has been rewritten.",
               status.text());
  failure_ = status;
  sync_broken_ = true;
}

bool AofFeed::SyncNow() {
  // A failure is told only once, to whoever asks first: the helper's answer counts as well.
  sync_thread_.Drain();
  if (syncing_ && !in_flight_->ok()) SyncFailed(*in_flight_);
  if (sync_broken_) return false;
  if (const auto status = log_->Sync(); !status.ok()) {
    SyncFailed(status);
    return false;
  }
  PublishSynced();
  return true;
}

bool AofFeed::SyncAhead() {
  constexpr uint64_t kQuicklySynced = 1 << 20;
  if (log_ == nullptr || sync_broken_ || log_->appended_offset() - log_->synced_offset() < kQuicklySynced) return false;
  if (!syncing_) StartSync(loop_.now().mono_ms());
  return true;
}

void AofFeed::MadeWhole(const persistence::AofSyncPoint& rewritten_up_to) {
  if (log_ == nullptr) return;
  // A sync that failed after the rewrite began concerns bytes that are not in the new base.
  if (sync_broken_ && broken_up_to_ > rewritten_up_to.offset) return;
  log_->MarkSynced(rewritten_up_to);
  if (sync_broken_) {
    sync_broken_ = false;
    failure_ = {};
    log::Notice("The append-only file is complete again; writes are accepted");
  }
  synced_ = log_base_ + log_->synced_offset();
  ReportProgress();
  barrier_.CheckWaiters();  // also when nothing moved: WAITAOF waits for the base as well
}

Error AofFeed::WriteAndSync() {
  if (log_ == nullptr) return {};
  last_try_ms_ = 0;
  if (!Write(kAofRetryMs)) return last_error();
  return SyncNow() ? Error() : last_error();
}

}  // namespace tessera
