#include "server/durability/append_only_file.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "protocol/request_writer.h"
#include "server/base/clock.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/durability/rdb_options.h"
#include "server/execution/server_state.h"
#include "server/threads/disk_thread.h"
#include "server/net/event_loop.h"
#include "server/records/latency_monitor.h"
#include "server/records/log.h"
#include "server/records/stats.h"

namespace tessera {
namespace {

constexpr int64_t kRetryAfterFailedRewriteS = 5;
constexpr int64_t kMarkEveryMs = 10;
constexpr int64_t kRemindMs = 10'000;
constexpr int64_t kLookMs = 1000;
// What a disk that refuses may leave in memory: a replica goes on applying what its primary sends.
constexpr size_t kUnwrittenBytesMax = 64 << 20;

}  // namespace

AppendOnlyFile::AppendOnlyFile(EventLoop& loop, DiskThread& disk, persistence::FileSystem& files,
                               config::Options& options, store::Keyspace& keyspace, const ServerState& server_state,
                               LatencyMonitor& latency, Stats& stats, ReplicationStream& stream, ReplyBarrier& barrier)
    : loop_(loop),
      disk_(disk),
      files_(files),
      options_(options),
      keyspace_(keyspace),
      server_state_(server_state),
      latency_(latency),
      stats_(stats),
      config_(options.config()),
      stream_(stream),
      feed_(loop, options.config(), barrier) {
  feed_.on_sync_took = [&latency](int64_t duration_us) { latency.Offer("aof-fsync-always", duration_us); };
}

persistence::AofPaths AppendOnlyFile::PathsOf(const config::Config& config) {
  return {.data_directory = ".", .append_directory = config.appenddirname, .append_file_name = config.appendfilename};
}

int64_t AppendOnlyFile::now_s() const { return loop_.now().unix_s(); }

// ---- start

persistence::Status AppendOnlyFile::Open() {
  auto log = persistence::AofLog::Open(files_, PathsOf(config_));
  if (!log.ok()) return log.status();
  log_.emplace(std::move(*log));
  return {};
}

Error AppendOnlyFile::Start() {
  if (log_->empty() && keyspace_.size() != 0)  // the process before did not finish its first base
    return StartRewrite() ? Error() : "Cannot create the append-only file";
  const auto format = BaseFormat();
  std::string base;
  if (log_->empty()) {
    SnapshotJob job(keyspace_, BaseOptions(format), [&](std::string chunk) { base += chunk; });
    job.RunToEnd();
    if (auto status = job.status(); !status.ok()) return fmt::format("Cannot create an AOF base: {}", status.text());
  }
  if (auto status = log_->StartAppending(base, format); !status.ok())
    return fmt::format("Cannot open the append-only file for appending: {}", status.text());
  Attach();
  return {};
}

// ---- the turn

void AppendOnlyFile::OnStream(std::string_view bytes, int64_t offset) {
  LogTime();
  positions_.BeforeStreamCommands(bytes, offset);
  feed_.Add(bytes);
}

void AppendOnlyFile::OnLocal(std::string_view bytes) {
  LogTime();
  positions_.BeforeLocalCommands();
  feed_.Add(bytes);
  positions_.AfterLocalCommands();
}

void AppendOnlyFile::OnNewBeginning() {
  positions_.OnNewHistory();
  // If the offset has moved back, the next commands reuse offsets that were reported as synced.
  synced_stream_offset_ = std::min(synced_stream_offset_, stream_.offset());
  rewritten_stream_offset_ = std::min(rewritten_stream_offset_, stream_.offset());
  for (StreamMark& mark : stream_marks_) mark.stream_offset = std::min(mark.stream_offset, stream_.offset());
}

void AppendOnlyFile::LogTime() {
  // Never in the midst of a transaction: that is told within one turn, which has one time.
  if (config_.aof_timestamp_enabled && now_s() > stamped_s_) {
    stamped_s_ = now_s();
    feed_.Add(fmt::format("#TS:{}\r\n", stamped_s_));
  }
}

bool AppendOnlyFile::Write(bool saving) {
  if (const int64_t sleep_us = options_.debug.aof_flush_sleep_us; sleep_us > 0 && feed_.buffered() != 0)
    std::this_thread::sleep_for(std::chrono::microseconds(sleep_us));
  const int64_t now_ms = loop_.now().mono_ms();
  LatencyMonitor* latency = latency_.on() ? &latency_ : nullptr;
  const int64_t start_us = latency != nullptr && feed_.buffered() != 0 ? MonotonicUs() : 0;
  const bool written = feed_.Write(now_ms);
  if (written && attached_ && positions_.TakeChecksumRequest()) log_->Seal();
  if (start_us != 0) {
    // As a whole, and by what else kept the disk busy.
    const int64_t duration_us = MonotonicUs() - start_us;
    latency->Offer("aof-write", duration_us);
    latency->Offer(feed_.sync_in_flight()          ? "aof-write-pending-fsync"
                   : saving || rewrite_ != nullptr ? "aof-write-active-child"
                                                   : "aof-write-alone",
                   duration_us);
  }
  return written;
}

void AppendOnlyFile::EndOfTurn(bool saving) {
  const int64_t now_ms = loop_.now().mono_ms();
  if (Write(saving) && config_.appendfsync == config::AppendFsync::kAlways) feed_.SyncIfDue(now_ms, false);
  feed_.EndOfTurn();
  MarkStreamOffset(now_ms);
}

void AppendOnlyFile::WatchAndSync(bool saving) {
  const int64_t now_ms = loop_.now().mono_ms();
  Watch(now_ms);
  // Messages alone can push the offset of the last logged command out of the primary's backlog.
  if (attached_ && feed_.last_write_ok()) positions_.CatchUp(config_.repl_backlog_size / 4);
  feed_.SyncIfDue(now_ms, saving || rewrite_ != nullptr);
  if (rewrite_after_ && (feed_.synced() >= *rewrite_after_ || !feed_.SyncAhead())) StartRewrite();
}

// Looks after a log in trouble, now and then.
void AppendOnlyFile::Watch(int64_t now_ms) {
  if (!attached_ || rewrite_ != nullptr || !log_->appending()) return;
  if (now_ms - looked_ms_ >= kLookMs) {
    looked_ms_ = now_ms;
    log_->Seal();
    if (auto status = log_->StillThere(); !status.ok()) {
      log::Warning(
          "{}: it was deleted while the server was running. Writes are refused until a new append-only file is "
          "complete.",
          status.text());
      return Abandon(status);
    }
  }
  if (feed_.last_write_ok()) return;
  if (feed_.sync_broken()) return Abandon(feed_.failure());
  if (server_state_.is_replica() && now_ms - reminded_ms_ > kRemindMs) {
    reminded_ms_ = now_ms;
    log::Warning("Replica is applying commands it was unable to write to disk: {}", feed_.last_error());
  }
  if (feed_.buffered() <= kUnwrittenBytesMax) return;
  log::Warning(
      "Discarding {} bytes that could not be written to the append-only file. The file is left as it is, and will be "
      "replaced by a complete new one when the disk recovers.",
      feed_.buffered());
  Abandon(feed_.failure());
}

void AppendOnlyFile::RewriteIfDue() {
  if (rewriting() || !config_.appendonly) return;
  const bool needed = base_missing() || feed_.sync_broken();
  const bool due =
      !needed && config_.auto_aof_rewrite_percentage > 0 &&
      log_->total_bytes() > static_cast<uint64_t>(config_.auto_aof_rewrite_min_size) &&
      (log_->total_bytes() - log_->base_bytes()) * 100 >=
          std::max<uint64_t>(log_->base_bytes(), 1) * static_cast<uint64_t>(config_.auto_aof_rewrite_percentage);
  const bool retry = loop_.now().mono_ms() / 1000 - rewrite_started_s_ > RewriteRetryS(needed);
  if ((due || needed) && (figures_.aof_last_bgrewrite_ok || retry)) {
    if (due) log::Notice("Starting automatic rewriting of AOF on {} bytes", log_->total_bytes());
    StartRewrite();
  }
}

// Each rewrite that fails may leave an increment behind: one that is not urgent is tried again less and less often, as
// in Redis.
int64_t AppendOnlyFile::RewriteRetryS(bool urgent) const {
  constexpr uint64_t kQuickTries = 3;
  const uint64_t failures = figures_.aof_rewrites_failed_in_a_row;
  if (urgent || failures < kQuickTries) return kRetryAfterFailedRewriteS;
  return std::min<int64_t>(int64_t{60} << std::min<uint64_t>(failures - kQuickTries, 6), 3600);
}

std::string AppendOnlyFile::WriteRefusal() const {
  if (!feed_.last_write_ok()) return "MISCONF Errors writing to the AOF file: " + feed_.last_reason();
  return {};
}

// ---- what is on disk

bool AppendOnlyFile::IsSynced(uint64_t logged) const { return loadable() && feed_.synced() >= logged; }

int64_t AppendOnlyFile::SyncedStreamOffset() const {
  if (!loadable()) return -1;
  // What is not logged (PING, requests for acknowledgements) needs no disk.
  if (feed_.synced() >= feed_.fed()) return stream_.offset();
  for (auto mark = stream_marks_.rbegin(); mark != stream_marks_.rend(); ++mark)
    if (mark->logged <= feed_.synced()) return mark->stream_offset;
  return synced_stream_offset_;
}

void AppendOnlyFile::MarkStreamOffset(int64_t now_ms) {
  while (!stream_marks_.empty() && stream_marks_.front().logged <= feed_.synced()) {
    synced_stream_offset_ = stream_marks_.front().stream_offset;
    stream_marks_.pop_front();
  }
  if (!attached_ || feed_.synced() >= feed_.fed() || feed_.buffered() != 0) return;
  if (config_.appendfsync == config::AppendFsync::kNo) return;  // who knows when it will be synced
  const bool always = config_.appendfsync == config::AppendFsync::kAlways;  // a primary may be waiting for each sync
  if (!always && !stream_marks_.empty() && now_ms - stream_marks_.back().at_ms < kMarkEveryMs) return;
  // What changes no data is not logged: the old mark goes on.
  if (!stream_marks_.empty() && stream_marks_.back().logged == feed_.fed()) stream_marks_.pop_back();
  stream_marks_.push_back({feed_.fed(), stream_.offset(), now_ms});
}

// ---- rewriting

bool AppendOnlyFile::StartRewrite() {
  if (attached_ && !rewrite_after_ && feed_.SyncAhead()) {
    rewrite_after_ = feed_.fed();
    return true;
  }
  rewrite_after_.reset();
  auto file = BeginRewrite();
  if (!file.ok()) {
    log::Warning("Cannot start rewriting the append-only file: {}", file.status().text());
    RewriteNotBegun(file.status());
    return false;
  }
  rewrite_ = BackgroundSave::ToFile(disk_, *file, keyspace_, BaseOptions(rewrite_format_),
                                    [this](const persistence::Status& status) { RewriteEnded(status); });
  log::Notice("Background append only file rewriting started");
  return true;
}

// The part of a rewrite before its image: opens the next increment and switches the feed to it. Turns the feed on if
// it is off and should be on.
persistence::Result<std::shared_ptr<persistence::File>> AppendOnlyFile::BeginRewrite() {
  rewrite_started_s_ = loop_.now().mono_ms() / 1000;
  if (!log_)
    if (auto status = Open(); !status.ok()) return status;
  if (attached_) {
    // What this turn has fed so far belongs to the old increment, everything from here on to the new one.
    if (!feed_.Write(loop_.now().mono_ms())) return persistence::Status::Invalid(feed_.last_error(), "the AOF");
    // Fails if it failed before, which is what the rewrite is to heal.
    static_cast<void>(feed_.SyncNow());
  }
  auto file = log_->StartRewrite();
  if (!file.ok()) return file;
  if (config_.appendonly) {
    const int db = stream_.selected_db();
    if (!attached_) Attach();
    if (server_state_.is_replica()) stream_.set_selected_db(db);
    BeginIncrement();
  }
  rewritten_up_to_ = log_->SyncPoint();
  rewritten_stream_offset_ = stream_.offset();
  rewrite_format_ = BaseFormat();
  return file;
}

// Each increment tells the time and selects its database afresh. A primary's stream does that by itself; as a replica
// we pass our primary's bytes on unchanged, so the log gets a SELECT of its own.
void AppendOnlyFile::BeginIncrement() {
  stamped_s_ = 0;
  if (!server_state_.is_replica()) return stream_.BeginAnew();
  const std::string db = std::to_string(std::max(0, stream_.selected_db()));
  std::string frame;
  protocol::AppendCommand({"SELECT", db}, &frame);
  feed_.Add(frame);
  stream_.BeginAnew();
}

// Function libraries cannot be told as commands, because there is none yet that loads them.
persistence::AofBaseFormat AppendOnlyFile::BaseFormat() const {
  const bool rdb = config_.aof_use_rdb_preamble || keyspace_.HasSectionItems();
  return rdb ? persistence::AofBaseFormat::kRdb : persistence::AofBaseFormat::kCommands;
}

SnapshotJob::Options AppendOnlyFile::BaseOptions(persistence::AofBaseFormat format) const {
  SnapshotJob::Options options = RdbOptions(config_, keyspace_, server_state_, stream_, now_s());
  options.info.aof_base = true;
  if (format == persistence::AofBaseFormat::kCommands) options.format = SnapshotJob::Format::kCommands;
  return options;
}

void AppendOnlyFile::RewriteNotBegun(const persistence::Status& why) {
  figures_.aof_last_bgrewrite_ok = false;
  ++figures_.aof_rewrites_failed_in_a_row;
  if (!attached_) LeftWithoutBase(why);
}

void AppendOnlyFile::RewriteEnded(persistence::Status status) {
  if (rewrite_ != nullptr) figures_.aof_last_held_bytes = rewrite_->held_bytes_max();
  rewrite_.reset();
  if (status.ok()) {
    status = log_->FinishRewrite(rewrite_format_);
    if (status.ok()) {
      // With appendfsync no nobody else ever says so.
      synced_stream_offset_ = std::max(synced_stream_offset_, rewritten_stream_offset_);
      feed_.MadeWhole(rewritten_up_to_);
    }
  } else {
    log_->AbortRewrite();
  }
  figures_.aof_last_rewrite_time_s = loop_.now().mono_ms() / 1000 - rewrite_started_s_;
  figures_.aof_last_bgrewrite_ok = status.ok();
  figures_.aof_rewrites_failed_in_a_row = status.ok() ? 0 : figures_.aof_rewrites_failed_in_a_row + 1;
  if (status.ok()) {
    ++stats_.aof_rewrites;
    log::Notice("Background AOF rewrite finished successfully: the base now has {} bytes", log_->base_bytes());
  } else {
    log::Warning("Background AOF rewrite failed: {}. {}", status.text(),
                 log_->appending() ? "The old files remain in use."
                 : config_.appendonly
                     ? "Writes are refused until the append-only file has a complete base; trying again "
                       "every 5 seconds."
                     : "The append-only file stays off.");
  }
  if (!config_.appendonly || !log_->appending()) {
    LeftWithoutBase(status);
  } else if (status.ok()) {
    DeleteHistory();
  }
}

Error AppendOnlyFile::RewriteNow() {
  auto file = BeginRewrite();
  if (!file.ok()) {
    RewriteNotBegun(file.status());
    return file.status().text();
  }
  persistence::Status status;
  SnapshotJob job(keyspace_, BaseOptions(rewrite_format_), [&](std::string chunk) {
    if (status.ok()) status = (*file)->Append(chunk);
  });
  job.RunToEnd();
  RewriteEnded(job.status().ok() ? status : job.status());
  return figures_.aof_last_bgrewrite_ok ? Error() : "the append-only file has no complete base";
}

void AppendOnlyFile::GiveUpRewrite() {
  rewrite_after_.reset();
  if (rewrite_ == nullptr) return;
  rewrite_.reset();
  log_->AbortRewrite();
}

// Unlinking large files takes long.
void AppendOnlyFile::DeleteHistory() {
  disk_.Run(
      [paths = log_->HistoryPaths(), &files = files_] {
        for (const std::string& path : paths) static_cast<void>(files.Remove(path));
      },
      [this, generation = log_generation_] {
        if (generation == log_generation_ && rewrite_ == nullptr) log_->DeleteHistory();
      });
}

// ---- off and on

void AppendOnlyFile::Attach() {
  attached_ = true;
  feed_.Use(&*log_);
  stream_.AddSink(*this);
}

void AppendOnlyFile::Detached() {
  attached_ = false;
  stream_marks_.clear();
  synced_stream_offset_ = 0;
}

// Writes no longer go to the log; its files stay.
Error AppendOnlyFile::Close() {
  stream_.RemoveSink(*this);
  Error error;
  if (log_ && log_->appending()) error = feed_.WriteAndSync();
  Detached();  // first: what is not on disk now never will be, whoever waits for it
  feed_.Use(nullptr);
  if (!log_) return error;
  if (auto status = log_->StopAppending(); !status.ok() && !error) error = status.text();
  log_.reset();
  ++log_generation_;
  return error;
}

// A log that the disk does not take any more: its files stay as they are, until RewriteIfDue has made a new base.
void AppendOnlyFile::Abandon(const persistence::Status& why) {
  stream_.RemoveSink(*this);
  feed_.Abandon(why);
  Detached();
  if (log_) static_cast<void>(log_->StopAppending());
}

// A log that should be on and did not get its base is one that the disk does not take.
void AppendOnlyFile::LeftWithoutBase(const persistence::Status& why) {
  if (!config_.appendonly) return static_cast<void>(Close());
  if (!feed_.abandoned()) Abandon(why);
}

void AppendOnlyFile::TurnOff() {
  GiveUpRewrite();
  const bool was_on = attached_;
  if (const Error error = Close()) log::Warning("Closing the append-only file: {}", error.text());
  if (was_on) log::Notice("The append-only file is off; its files stay in {}", config_.appenddirname);
}

void AppendOnlyFile::LeaveOldLog() {
  GiveUpRewrite();
  if (log_) static_cast<void>(Close());
}

void AppendOnlyFile::DirectoryReplaced() {
  GiveUpRewrite();
  if (attached_) Abandon(persistence::Status::Invalid("its directory was replaced", config_.appenddirname));
}

void AppendOnlyFile::DatasetDiscarded() {
  GiveUpRewrite();
  if (attached_) static_cast<void>(Close());
}

Error AppendOnlyFile::FinishForShutdown(bool write_missing_base) {
  const bool whole = attached_ && log_->appending() && !feed_.sync_broken();
  if (whole) {
    if (Error error = feed_.WriteAndSync()) return error;
    // No data depends on this, so a failure does not stop the shutdown.
    if (positions_.CatchUp(0)) static_cast<void>(feed_.WriteAndSync());
    log::Notice("The append-only file is written and synced");
    return {};
  }
  if (log_ && !log_->appending())
    LeftWithoutBase(persistence::Status::Invalid("its base was abandoned for the shutdown"));
  if (config_.appendonly && !write_missing_base) {
    log::Notice(
        "The append-only file has no complete base, and none is written before the exit: the files hold an earlier "
        "dataset");
  } else if (config_.appendonly) {
    log::Notice("The append-only file has no complete base yet: writing it before the exit");
    if (Error error = RewriteNow()) return error;
    if (Error error = feed_.WriteAndSync()) return error;
  }
  return {};
}

AppendOnlyFile::Figures AppendOnlyFile::figures() const {
  Figures f = figures_;
  f.aof_enabled = config_.appendonly;
  f.aof_rewrite_in_progress = rewriting();
  f.aof_rewrite_scheduled = base_missing();
  if (rewrite_ != nullptr) f.aof_current_rewrite_time_s = loop_.now().mono_ms() / 1000 - rewrite_started_s_;
  f.aof_last_write_ok = feed_.last_write_ok();
  if (log_) {
    f.aof_current_size = log_->total_bytes();
    f.aof_base_size = log_->base_bytes();
  }
  f.aof_buffer_length = feed_.buffered();
  f.aof_pending_bio_fsync = feed_.sync_in_flight() ? 1 : 0;
  f.aof_delayed_fsync = feed_.delayed_syncs();
  return f;
}

}  // namespace tessera
