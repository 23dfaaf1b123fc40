#include "server/durability/aof_feed.h"

#include <algorithm>
#include <array>
#include <cassert>
#include <chrono>
#include <semaphore>
#include <thread>
#include <utility>

#include "server/base/clock.h"
#include "server/base/move_in_pieces.h"
#include "server/base/reused_buffer.h"
#include "server/base/thread.h"
#include "server/durability/disk_watch.h"
#include "server/durability/sync_pace.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"

namespace tessera {
namespace {

constexpr int64_t kAofRetryMs = 1000;
constexpr int64_t kEverySecondUs = 1'000'000;
constexpr int64_t kSlowSyncMs = 2000;
// The loop looks this often whether the writers that it waits for have come.
constexpr int64_t kBatchLookUs = 100;
constexpr size_t kBufferKept = 1 << 20;
// A write that has not executed can be redirected after a hand-over. One that has can only get UNCOMMITTED.
constexpr int64_t kDelayWritesAfterMs = 200;
// A primary hands over after the node timeout. The waiting writes should get the redirection, not the error.
constexpr int64_t kHandOverTakesMs = 1000;
// An operator may turn the AOF off because its disk hangs. The waiting clients should then go on soon.
constexpr int64_t kEarlierRepliesWaitMs = 5000;
constexpr std::string_view kNotDurable = "its write did not reach the disk in time";

}  // namespace

AofFeed::AofFeed(EventLoop& loop, Standby& standby, const config::Config& config, ReplyBarrier& barrier)
    : loop_(loop),
      standby_(standby),
      config_(config),
      barrier_(barrier),
      pace_(std::make_unique<SyncPace>()),
      sync_thread_(loop.urgent()) {}

AofFeed::~AofFeed() { loop_.BeforeSleeping(nullptr); }

// ---- the file ----

void AofFeed::Open(persistence::AofIncrement increment) {
  assert(increment_ == nullptr);
  file_bytes_ = increment.bytes();
  increment_ = std::make_shared<persistence::AofIncrement>(std::move(increment));
  sync_broken_ = std::exchange(abandoned_, false);
  broken_up_to_ = fed_;
  Refresh();
}

void AofFeed::SwitchTo(persistence::AofIncrement next) {
  assert(increment_ != nullptr && !is_switching());
  next_ = std::make_shared<persistence::AofIncrement>(std::move(next));
  switch_ = Switch::kWritingRest;
  switch_at_ = fed_;
}

void AofFeed::FinishFiles() {
  // In the middle of a switch, the files end a little earlier.
  const bool has_rest = switch_ != Switch::kWritingRest;
  const auto status = std::make_shared<persistence::Status>();
  const auto finish = [status, only_alone = writes_only_alone_, previous = previous_, increment = increment_,
                       rest = std::make_shared<std::string>(has_rest ? std::move(buffer_) : std::string()),
                       last_sync = syncing_ ? in_flight_ : nullptr] {
    if (status->ok() && previous != nullptr) *status = previous->Close();
    if (only_alone && (increment->has_other_writer() || increment->NoticeOtherWriter())) rest->clear();
    if (status->ok() && !rest->empty()) *status = increment->Append(*rest);
    if (status->ok()) *status = increment->Close();
    if (status->ok() && last_sync != nullptr) *status = *last_sync;  // only the first sync reports a failure
    if (!status->ok()) log::Warning("Closing the append-only file: {}", status->text());
  };
  if (earlier_ != nullptr) ++earlier_->closing_files;
  const auto finished = [this, status, has_rest, replies = earlier_] {
    if (on_closed) on_closed();
    if (replies == nullptr) return;
    --replies->closing_files;
    replies->failed |= !status->ok() || !has_rest;
    ReportProgress();
  };
  if (!writing_ || attempt_.generation != generation_) return sync_thread_.Run(finish, finished);
  if (!has_rest) return finished();
  after_write_ = [this, status, finish, finished](const persistence::Status& written) {
    *status = written;
    sync_thread_.Run(finish, finished);
  };
}

void AofFeed::Close() {
  KeepHoldingReplies();
  if (earlier_ != nullptr) earlier_->failed |= abandoned_ || sync_broken_;
  if (increment_ != nullptr) FinishFiles();
  DropFiles();
  abandoned_ = disk_failing_ = failed_before_this_turn_ = false;
  failure_ = {};
  synced_ = fed_;
  synced_position_ = barrier_.position();
  Refresh();
}

void AofFeed::Abandon(const persistence::Status& why) {
  DropFiles();
  failure_ = why;
  abandoned_ = true;
}

void AofFeed::DropFiles() {
  // Closing a file may wait for the disk.
  sync_thread_.Run([files = std::array{std::move(previous_), std::move(increment_), std::move(next_)}] {}, {});
  ++generation_;
  switch_ = Switch::kNone;
  syncing_ = sync_broken_ = wants_checksum_ = refuses_bytes_ = has_other_writer_ = false;
  sync_wait_.Reset();
  Empty(buffer_, 0);
  written_ = fed_;
  file_bytes_ = 0;
  writes_from_ms_ = 0;
}

persistence::Status AofFeed::CheckFileExists() {
  if (increment_ == nullptr || writing_) return {};
  // A disk that refuses bytes holds up the switch, and this server's own rewrite then removes the earlier file.
  return (next_ != nullptr ? next_ : increment_)->CheckExists();
}

bool AofFeed::NoticeOtherWriter() {
  if (increment_ == nullptr || writing_) return false;
  const bool has_appended = increment_->NoticeOtherWriter();
  file_bytes_ = increment_->bytes();
  has_other_writer_ |= increment_->has_other_writer();
  return has_appended;
}

// ---- writing ----

// The bytes move in pieces, because the pipelines of one loop iteration can feed tens of megabytes.
std::string AofFeed::TakeFront(size_t bytes, size_t capacity) {
  constexpr size_t kPieceBytes = 1 << 20;
  std::string front;
  front.reserve(capacity);
  MoveInPieces({buffer_.data(), bytes}, kPieceBytes, [&front](std::string_view piece) { front.append(piece); });
  buffer_.erase(0, bytes);
  return front;
}

void AofFeed::GrowBuffer(size_t more_bytes) {
  buffer_ = TakeFront(buffer_.size(), std::max(2 * buffer_.capacity(), buffer_.size() + more_bytes));
}

void AofFeed::Attempt::Run() {
  if (only_alone && (increment->has_other_writer() || increment->NoticeOtherWriter())) bytes.clear();
  status = bytes.empty() ? persistence::Status() : increment->Append(bytes);
  if (!status.ok()) return;
  bytes.clear();
  if (next != nullptr)
    status = increment->HandOverTo(*next);
  else if (adds_checksum)
    increment->Seal();
}

bool AofFeed::Write(Caller caller) {
  if (writing_) return false;
  if (increment_ == nullptr || !has_work()) return true;
  const int64_t now_ms = loop_.now().mono_ms();
  if (now_ms < writes_from_ms_ || (refuses_bytes_ && now_ms - last_try_ms_ < kAofRetryMs)) return false;
  last_try_ms_ = now_ms;
  bool switched = false;
  do {
    BeginWrite();
    if (caller == Caller::kEndOfIteration && !standby_.serving()) {
      standby_.Call([this] { attempt_.Run(); }, [this] { UpdateWaits(); });
    } else if (caller == Caller::kEndOfIteration && StartWriteOnThread()) {
      // A reply that is held once would wait for the sync too. Only appendfsync always wants that.
      if (!AwaitWrite(std::chrono::milliseconds(always_ ? 0 : kDelayWritesAfterMs))) return false;
    } else {
      attempt_.Run();
    }
    switched = attempt_.next != nullptr && attempt_.status.ok();
    if (writing_) EndWrite();  // unless a shutdown has done that meanwhile
  } while (switched && increment_ != nullptr && has_work());
  return buffer_.empty();
}

// Returns false if there is no thread.
bool AofFeed::StartWriteOnThread() {
  try {
    if (write_thread_ == nullptr) write_thread_ = std::make_unique<DiskThread>(loop_.urgent());
  } catch (const ThreadError&) {
    return false;
  }
  write_on_thread_ = writes_begun_;
  const auto ended = [this, number = writes_begun_] {
    if (writing_ && writes_begun_ == number) EndWrite();
  };
  write_thread_->Run([this] { attempt_.Run(); }, ended);
  return true;
}

bool AofFeed::AwaitWrite(std::chrono::milliseconds limit) {
  return write_on_thread_ == writes_begun_ ? write_thread_->DrainFor(limit) : standby_.AwaitCall(limit);
}

void AofFeed::BeginWrite() {
  assert(attempt_.bytes.empty());
  writing_ = true;
  ++writes_begun_;
  attempt_.increment = increment_;
  attempt_.generation = generation_;
  attempt_.only_alone = writes_only_alone_;
  if (switch_ == Switch::kWritingRest) {
    attempt_.next = next_;
    const size_t rest_bytes = std::min<size_t>(switch_at_ - written_, buffer_.size());
    attempt_.bytes = TakeFront(rest_bytes, rest_bytes);
  } else {
    attempt_.bytes.swap(buffer_);
    attempt_.adds_checksum = std::exchange(wants_checksum_, false);
  }
  attempt_capacity_ = attempt_.bytes.capacity();
  attempt_.position = buffer_.empty() ? barrier_.position() : written_position_;
}

void AofFeed::EndWrite() {
  writing_ = false;
  const Increment increment = std::move(attempt_.increment), next = std::move(attempt_.next);
  if (attempt_.generation == generation_) {
    const bool had_bytes = written_ != fed_ - buffer_.size();
    buffer_.insert(0, attempt_.bytes);
    written_ = fed_ - buffer_.size();
    file_bytes_ = increment->bytes();
    refuses_bytes_ = !attempt_.status.ok();
    if (refuses_bytes_) {
      if (last_write_ok())
        log::Warning(
            "Cannot write to the append-only file: {}. Writes are refused until this succeeds; retrying every second.",
            attempt_.status.text());
      failure_ = attempt_.status;
    } else {
      written_position_ = attempt_.position;
      if (!sync_broken_ && !last_write_ok() && (had_bytes || next != nullptr)) {
        log::Notice("The append-only file can be written again; writes are accepted");
        failure_ = {};
      }
      if (next != nullptr) {
        closed_bytes_ += previous_bytes_ = std::exchange(file_bytes_, 0);
        previous_ = std::exchange(increment_, std::move(next_));
        switch_ = Switch::kAwaitingSync;
      }
    }
  }
  if (after_write_) std::exchange(after_write_, nullptr)(attempt_.status);
  Empty(attempt_.bytes, kBufferKept / 2);
  attempt_capacity_ = attempt_.bytes.capacity();
  if (!delays_writes_ && !timed_out_) return;
  write_wait_.Reset();
  UpdateWaits();
  loop_.Post([] {});  // more may have been fed meanwhile
}

bool AofFeed::DrainUnlessHung() { return sync_thread_.DrainFor(DiskState::HungAfter(config_.cluster_node_timeout)); }

Error AofFeed::WriteAndSync() {
  const std::chrono::milliseconds limit(std::max<int64_t>(config_.cluster_node_timeout - blocked_ms(), 0));
  if (writing_ && !AwaitWrite(limit)) return "a write to the append-only file has not returned";
  if (writing_) EndWrite();
  if (increment_ == nullptr) return {};
  last_try_ms_ = -kAofRetryMs;
  writes_from_ms_ = 0;
  WantChecksum();
  if (!Write(Caller::kCommand)) return last_error();
  // A failure is reported only once, to the first sync that meets it. The running one counts as well.
  if (!DrainUnlessHung()) return std::string(DiskState::kHangs);
  if (syncing_) SyncEnded(*in_flight_, synced_);
  if (sync_broken_) return last_error();
  StartSync();
  if (!DrainUnlessHung()) return std::string(DiskState::kHangs);
  SyncEnded(*in_flight_, written_);
  return sync_broken_ ? Error(last_error()) : Error();
}

// ---- syncing ----

void AofFeed::SyncIfDue(bool background_writing, Caller caller) {
  if (increment_ == nullptr || sync_broken_) return;
  if (switch_ == Switch::kAwaitingSync && !syncing_) return StartSync();
  if (earlier_ != nullptr && synced_ < std::min(earlier_->fed, written_) && !syncing_) return StartSync();
  if (config_.appendfsync == config::AppendFsync::kNo) return;
  if (synced_ >= written_ || syncing_) return;
  if (!always_) {
    const bool is_paused = config_.no_appendfsync_on_rewrite && background_writing;
    if (!is_paused && loop_.now().mono_us - sync_started_us_ >= kEverySecondUs) StartSync();
    return;
  }
  if (pace_->WaitUs(MonotonicUs()) > 0) return loop_.BeforeSleeping([this] { WaitForBatch(); });
  const bool has_standby = caller == Caller::kEndOfIteration && !standby_.serving();
  has_standby && !writing_ && !is_switching() && pace_->SyncsOnLoop() ? SyncOnLoop() : StartSync();
}

// If the standby takes over, the sync thread waits for this sync. All else then treats it as one of that thread.
void AofFeed::SyncOnLoop() {
  const std::shared_ptr<persistence::Status> status = BeginSync();
  const auto returned = std::make_shared<std::binary_semaphore>(0);
  const uint64_t up_to = written_;
  bool is_taken_over = false;
  const auto sync = [&, file = increment_->file()] {
    *status = file->Sync();
    returned->release();
  };
  standby_.Call(sync, [&] {
    is_taken_over = true;
    RunSyncOnThread([returned] { returned->acquire(); }, up_to);
  });
  if (!is_taken_over) SyncEnded(*status, up_to);
}

// With appendfsync always, no reply to a write can leave until the next sync has ended. An idle loop therefore waits
// here instead of waking up for each request.
void AofFeed::WaitForBatch() {
  if (syncing_) {
    // Reads need not share the delay of a slow disk.
    if (!sync_thread_.DrainFor(std::chrono::microseconds(SyncPace::kLoopWaitMaxUs)) && delays_writes_)
      loop_.BeforeSleeping(nullptr);
    return;
  }
  std::this_thread::sleep_for(std::chrono::microseconds(std::min(pace_->WaitUs(MonotonicUs()), kBatchLookUs)));
  loop_.Post([] {});  // The end of the next loop iteration starts the sync, or waits again.
  loop_.BeforeSleeping(nullptr);
}

std::shared_ptr<persistence::Status> AofFeed::BeginSync() {
  syncing_ = true;
  delay_counted_ = false;
  sync_started_us_ = always_ ? MonotonicUs() : loop_.now().mono_us;
  pace_->OnSyncBegun();
  return in_flight_ = std::make_shared<persistence::Status>();
}

void AofFeed::StartSync() {
  const std::shared_ptr<persistence::Status> status = BeginSync();
  if (switch_ == Switch::kAwaitingSync) switch_ = Switch::kSyncing;
  const auto sync = [previous = std::move(previous_), file = increment_->file(), status] {
    if (previous != nullptr) *status = previous->file()->Sync();
    if (status->ok()) *status = file->Sync();
  };
  RunSyncOnThread(sync, written_);
}

void AofFeed::RunSyncOnThread(std::function<void()> sync, uint64_t up_to) {
  if (always_) loop_.BeforeSleeping([this] { WaitForBatch(); });
  sync_thread_.Run(std::move(sync), [this, status = in_flight_, up_to] {
    if (syncing_ && status == in_flight_) SyncEnded(*status, up_to);
  });
}

void AofFeed::SyncEnded(const persistence::Status& status, uint64_t up_to) {
  syncing_ = false;
  loop_.BeforeSleeping(nullptr);
  const int64_t now_us = MonotonicUs(), took_us = now_us - sync_started_us_;
  if (on_sync_took && always_) on_sync_took(took_us);
  if (always_) pace_->OnSyncEnded(now_us, took_us);
  sync_wait_.Reset();
  if (!status.ok()) return SyncFailed(status);
  if (switch_ == Switch::kSyncing) {
    switch_ = Switch::kNone;
    if (on_switched) on_switched(previous_bytes_);
  }
  if (!sync_broken_) synced_ = std::max(synced_, up_to);
  UpdateWaits();
  barrier_.CheckWaiters();
}

void AofFeed::SyncFailed(const persistence::Status& status) {
  broken_up_to_ = written_;
  if (sync_broken_) return;
  log::Warning("Cannot sync the append-only file: {}. Writes are refused until the file has been rewritten.",
               status.text());
  failure_ = status;
  sync_broken_ = true;
}

void AofFeed::MadeWhole(uint64_t rewritten_up_to) {
  if (increment_ == nullptr) return;
  // A sync that failed after the rewrite began concerns bytes that are not in the new base.
  if (sync_broken_ && broken_up_to_ > rewritten_up_to) return;
  synced_ = std::max(synced_, rewritten_up_to);
  if (sync_broken_) {
    sync_broken_ = false;
    if (switch_ == Switch::kSyncing && !syncing_) switch_ = Switch::kNone;  // the base has replaced that file
    failure_ = {};
    log::Notice("The append-only file is complete again; writes are accepted");
  }
  ReportProgress();
  barrier_.CheckWaiters();  // also when nothing moved: WAITAOF waits for the base as well
}

// ---- replies ----

void AofFeed::PolicyChanged() {
  if (always_ && config_.appendfsync != config::AppendFsync::kAlways) KeepHoldingReplies();
  Refresh();
}

void AofFeed::KeepHoldingReplies() {
  const StreamPosition latest = barrier_.position();
  if (timed_out_ || barrier_.Unmet(ReplyBarrier::Only(ReplyBarrier::kDisk), {latest, latest}) == 0) return;
  if (earlier_ == nullptr) {
    earlier_ = std::make_shared<EarlierReplies>();
    earlier_->reached = always_ ? synced_position_ : written_position_;
  }
  earlier_->fed = fed_;
}

void AofFeed::Report(ReplyBarrier::Progress progress) {
  if (earlier_ != nullptr && !earlier_->failed && earlier_->closing_files == 0 && synced_ >= earlier_->fed)
    earlier_.reset();
  if (earlier_ != nullptr)
    progress = {.scope = std::max(progress.scope, ReplyBarrier::Scope::kHeldWrites), .reached = earlier_->reached};
  barrier_.Report(ReplyBarrier::kDisk, progress);
}

void AofFeed::Refresh() {
  always_ = (increment_ != nullptr || abandoned_) && config_.appendfsync == config::AppendFsync::kAlways;
  UpdateWaits();
  barrier_.CheckWaiters();
}

void AofFeed::EndOfTurn() {
  // Replies of the turn in which the disk began to refuse wait: their writes are not on disk.
  disk_failing_ = failed_before_this_turn_ && !last_write_ok();
  failed_before_this_turn_ = !last_write_ok();
  ReportProgress();
}

void AofFeed::ReportProgress() {
  using Scope = ReplyBarrier::Scope;
  if (!always_) {
    checkpoints_.clear();
    const bool is_behind = fed_ != written_ && last_write_ok();
    if (!is_behind) written_position_ = barrier_.position();
    const Scope scope = timed_out_ ? Scope::kHeldWrites : Scope::kWrites;
    return Report(is_behind ? ReplyBarrier::Progress{scope, written_position_} : ReplyBarrier::Progress{});
  }
  if (barrier_.position() != (checkpoints_.empty() ? synced_position_ : checkpoints_.back().position)) {
    // While the disk does not respond, the later checkpoints take in the earlier ones, so that the list stays short.
    if (!holds_replies_for_syncs() && checkpoints_.size() > 1) checkpoints_.pop_back();
    checkpoints_.push_back({fed_, barrier_.position()});
  }
  for (; !checkpoints_.empty() && checkpoints_.front().fed <= synced_; checkpoints_.pop_front())
    synced_position_ = checkpoints_.front().position;
  const Scope scope = holds_replies_for_syncs() ? Scope::kAll : Scope::kHeldWrites;
  Report({.scope = scope, .reached = synced_position_});
}

void AofFeed::Cron() {
  const int64_t now_ms = loop_.now().mono_ms();
  write_wait_.Tick(now_ms, awaits_write());
  sync_wait_.Tick(now_ms, syncing_);
  failure_wait_.Tick(now_ms, disk_failing_ && !checkpoints_.empty());
  if (sync_wait_.waited_ms() > kSlowSyncMs && !std::exchange(delay_counted_, true)) {
    ++delayed_syncs_;
    log::Notice("Syncing the append-only file takes too long (disk is busy?); {}",
                always_ ? "writes wait for it" : "writing continues without waiting");
  }
  const int64_t limit_ms = config_.cluster_node_timeout + kHandOverTakesMs;
  const bool was_timed_out = timed_out_;
  UpdateWaits();
  if (earlier_ != nullptr) earlier_->wait.Tick(now_ms, true);
  const bool fails_earlier =
      earlier_ != nullptr && (earlier_->failed || earlier_->wait.waited_ms() >= kEarlierRepliesWaitMs);
  if ((timed_out_ && !was_timed_out) || failure_wait_.waited_ms() >= limit_ms || fails_earlier) {
    earlier_.reset();
    failure_wait_.Reset();
    barrier_.Lose(ReplyBarrier::kDisk, kNotDurable);
    ReportProgress();
  }
}

void AofFeed::UpdateWaits() {
  timed_out_ = blocked_ms() >= config_.cluster_node_timeout + kHandOverTakesMs;
  delays_writes_ = !timed_out_ && (awaits_write() || blocked_ms() >= kDelayWritesAfterMs);
  ReportProgress();
}

}  // namespace tessera
