#include "server/durability/append_only_file.h"

#include <fmt/format.h>

#include <algorithm>
#include <cassert>
#include <cerrno>
#include <chrono>
#include <thread>
#include <utility>

#include "persistence/aof/recovery.h"
#include "protocol/request_writer.h"
#include "server/base/clock.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/durability/data_files.h"
#include "server/durability/disk_watch.h"
#include "server/durability/rdb_options.h"
#include "server/durability/sync_pace.h"
#include "server/execution/server_state.h"
#include "server/net/event_loop.h"
#include "server/records/latency_monitor.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/threads/disk_thread.h"

namespace tessera {
namespace {

constexpr int64_t kRetryAfterFailedRewriteS = 5;
constexpr int64_t kMarkEveryMs = 10;
constexpr int64_t kRemindMs = 10'000;
constexpr int64_t kLookMs = 1000;
constexpr int64_t kHungWriteMs = 1000;
constexpr int64_t kOtherServerNoticesMs = 250;  // it looks every 100 ms
// Until an adopted base has its increment, commands stay in memory, and the replies to writes wait.
constexpr int64_t kAdoptionWaitS = 2;

using RewriteFiles = persistence::Result<persistence::AofLog::Rewrite>;

RewriteFiles StartRewriteOf(std::optional<persistence::AofLog>& log, DataFiles& files,
                            const persistence::AofPaths& paths, persistence::AofLog::Appending appending) {
  if (!log) {
    files.KeepUnreadAof();
    auto opened = persistence::AofLog::Open(files, paths);
    if (!opened.ok()) return opened.status();
    log.emplace(std::move(*opened));
  }
  return log->StartRewrite(appending);
}

// `written` is the outcome of writing the base. Returns the size of the base.
persistence::Result<uint64_t> FinishRewriteOf(persistence::AofLog& log, const persistence::Status& written,
                                              persistence::AofBaseFormat format) {
  if (!written.ok()) {
    log.AbortRewrite();
    return written;
  }
  if (persistence::Status status = log.FinishRewrite(format); !status.ok()) return status;
  return log.base_bytes();
}

}  // namespace

AppendOnlyFile::AppendOnlyFile(EventLoop& loop, DiskThread& disk, Standby& standby, DataFiles& files,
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
      feed_(loop, standby, options.config(), barrier) {
  feed_.on_switched = [this](uint64_t bytes) {
    disk_.Run([log = log_, bytes] { (*log)->EndPreviousIncrement(bytes); }, {});
  };
  feed_.on_closed = [this] {
    if (!config_.appendonly && !rewriting()) disk_.Run([&files = files_] { files.NoteClosedAof(); }, {});
  };
  feed_.on_sync_took = [&latency](int64_t duration_us) { latency.Offer("aof-fsync-always", duration_us); };
}

persistence::AofPaths AppendOnlyFile::PathsOf(const config::Config& config) {
  return {.data_directory = ".", .append_directory = config.appenddirname, .append_file_name = config.appendfilename};
}

int64_t AppendOnlyFile::now_s() const { return loop_.now().unix_s(); }

// ---- start

persistence::Status AppendOnlyFile::Open() {
  sharing_.OnLock(files_.ChangeAofLock(DataFiles::AofLock::kTake));
  if (YieldIfNotAlone()) return {};
  auto log = persistence::AofLog::Open(files_, PathsOf(config_), /*may_have_writer=*/!has_lock());
  if (!log.ok()) return log.status();
  outdated_ = log_->emplace(std::move(*log)).died_detached();
  return {};
}

Error AppendOnlyFile::Start() {
  persistence::AofLog& log = **log_;
  const auto format = BaseFormat();
  std::string base;
  if (log.empty()) {
    const auto status =
        SnapshotJob::RunToEnd(keyspace_, BaseOptions(format), [&](std::string_view chunk) { base += chunk; });
    if (!status.ok()) return fmt::format("Cannot create an AOF base: {}", status.text());
  }
  auto increment = log.StartAppending(base, format);
  if (!increment.ok())
    return fmt::format("Cannot open the append-only file for appending: {}", increment.status().text());
  base_bytes_ = log.base_bytes();
  loaded_increment_bytes_ = log.increment_bytes() - increment->bytes();
  has_base_ = true;
  Attach(std::move(*increment));
  if (!has_lock()) AnnounceSecondWriter();
  return {};
}

// ---- another server in the same directory

void AppendOnlyFile::AnnounceSecondWriter() {
  log::Warning("Another server may be using {}. Both append to it. Give each server its own dir",
               config_.appenddirname);
  // Until the other server has noticed this line, it relies on its own last SELECT.
  feed_.Add(fmt::format("#TS:{}\r\n", now_s()));
  feed_.Write(AofFeed::Caller::kCommand);
  sharing_.OnOtherWrote(0, feed_.fed());
  feed_.DelayWritesUntil(loop_.now().mono_ms() + kOtherServerNoticesMs);
}

bool AppendOnlyFile::YieldIfNotAlone() {
  const bool is_alone = has_lock() && !feed_.has_other_writer();
  if ((is_wanted() || attached_) && is_standalone_replica() && !is_alone) Yield();
  return has_yielded();
}

void AppendOnlyFile::Yield() {
  if (!has_yielded() || is_standalone_replica()) sharing_.Yield(is_standalone_replica(), changes_at_look_);
  const std::string unwritten(feed_.unwritten());
  Close();
  since_yield_.bytes = 0;
  stream_.AddSinkQuietly(since_yield_);
  const auto leave = [&files = files_, as_replica = is_standalone_replica()] {
    files.ForgetAof(as_replica);
    files.ChangeAofLock(DataFiles::AofLock::kRelease);
  };
  disk_.Run(leave, {});
  if (!is_standalone_replica()) return Join(unwritten);
  log::Warning("Another server is using {}, so this one writes no AOF for now. Give each server its own dir",
               config_.appenddirname);
}

// It changes no other file, because the other server may be in the middle of a rewrite.
void AppendOnlyFile::Join(std::string_view unwritten) {
  auto increment = persistence::OpenLastIncrement(files_, PathsOf(config_));
  if (!increment.ok()) return Resume();
  Attach(std::move(*increment));
  if (!unwritten.empty() && written_db_ >= 0)
    feed_.Add(protocol::EncodeCommand({"SELECT", std::to_string(written_db_)}));
  feed_.Add(unwritten);
  AnnounceSecondWriter();
  log::Warning("{} has another server's data, and only the writes of this server from now on", config_.appenddirname);
}

void AppendOnlyFile::YieldIfReplaced() {
  if (attached_ && !rewriting() && !feed_.CheckFileExists().ok() && WasReplaced()) Yield();
}

void AppendOnlyFile::Resume() {
  log::Notice("This server writes {} again, beginning with a new base", config_.appenddirname);
  EndYielding();
  TakeLock();
}

void AppendOnlyFile::EndYielding() {
  sharing_.Resume();
  stream_.RemoveSink(since_yield_);
}

// Whether a complete AOF has taken the place of the files that were deleted.
bool AppendOnlyFile::WasReplaced() const {
  if (config_.has_bus()) return false;
  const auto plan = persistence::PlanRecovery(files_, {.aof = PathsOf(config_), .append_only = true});
  return plan.ok() && !plan->files.empty();
}

void AppendOnlyFile::WatchOtherServers(bool is_link_up) {
  if (!config_.appendonly || config_.has_bus()) return;
  YieldIfNotAlone();
  if (is_testing_lock_ || (has_lock() && !has_yielded())) return;
  is_testing_lock_ = true;
  // A server that writes no AOF must not keep the lock from one that does.
  const bool only_tests = has_yielded() || is_standalone_replica();
  const auto change = only_tests ? DataFiles::AofLock::kTest : DataFiles::AofLock::kTake;
  const auto is_free = std::make_shared<bool>(false);
  const auto decide = [this, is_free, is_link_up, only_tests] {
    is_testing_lock_ = false;
    if (!has_yielded()) return sharing_.OnLock(only_tests ? has_lock() : *is_free);
    const bool is_large = std::cmp_greater(since_yield_.bytes, config_.auto_aof_rewrite_min_size);
    const AofSharing::Look look = {.is_lock_free = *is_free,
                                   .is_replica = is_standalone_replica(),
                                   .is_link_up = is_link_up,
                                   .is_rewrite_due = is_large && config_.auto_aof_rewrite_percentage > 0,
                                   .changes = stats_.dirty};
    if (sharing_.MayResume(look)) Resume();
  };
  disk_.Run([is_free, &files = files_, change] { *is_free = files.ChangeAofLock(change); }, decide);
}

void AppendOnlyFile::TakeLock() {
  if (config_.has_bus()) return;  // a node has had it since its start
  sharing_.OnLock(true);
  const auto is_free = std::make_shared<bool>(false);
  disk_.Run([is_free, &files = files_] { *is_free = files.ChangeAofLock(DataFiles::AofLock::kTake); },
            [this, is_free] {
              sharing_.OnLock(*is_free);
              YieldIfNotAlone();
            });
}

// ---- the turn

void AppendOnlyFile::OnStream(std::string_view bytes, int64_t offset) {
  LogTime();
  positions_.BeforeStreamCommands(bytes, offset);
  feed_.Add(bytes);
  feed_.pace().OnWrite();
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

bool AppendOnlyFile::Write(bool saving, AofFeed::Caller caller) {
  if (const int64_t sleep_us = options_.debug.aof_flush_sleep_us; sleep_us > 0 && feed_.buffered() != 0)
    std::this_thread::sleep_for(std::chrono::microseconds(sleep_us));
  LatencyMonitor* latency = latency_.on() ? &latency_ : nullptr;
  const int64_t start_us = latency != nullptr && feed_.buffered() != 0 ? MonotonicUs() : 0;
  if (attached_ && positions_.TakeChecksumRequest()) feed_.WantChecksum();
  feed_.set_writes_only_alone(is_standalone_replica());
  if (is_shared() && !feed_.unwritten().empty()) [[unlikely]]
    YieldIfReplaced();
  const bool written = feed_.Write(caller);
  // The other server's commands may select another database.
  if (is_shared() && !stream_.following()) stream_.set_selected_db(-1);
  if (feed_.unwritten().empty()) written_db_ = stream_.selected_db();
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

void AppendOnlyFile::EndOfTurn(bool saving, AofFeed::Caller caller) {
  Write(saving, caller);
  if (config_.appendfsync == config::AppendFsync::kAlways || feed_.is_switching()) feed_.SyncIfDue(false, caller);
  feed_.EndOfTurn();
  MarkStreamOffset(loop_.now().mono_ms());
}

void AppendOnlyFile::WatchAndSync(bool saving) {
  feed_.Cron();
  feed_.pace().OnTraffic(stats_.keyspace_hits + stats_.keyspace_misses, stats_.dirty);
  Watch(loop_.now().mono_ms());
  changes_at_look_ = stats_.dirty;
  // Messages alone can push the offset of the last logged command out of the primary's backlog.
  if (attached_ && feed_.last_write_ok()) positions_.CatchUp(config_.repl_backlog_size / 4);
  feed_.SyncIfDue(saving || rewrite_ != nullptr);
  if (step_ == RewriteStep::kWaiting && !feed_.is_switching() && !awaits_files_) CreateRewriteFiles();
}

// Looks after a log in trouble, now and then.
void AppendOnlyFile::Watch(int64_t now_ms) {
  if (!attached_) return;
  if (step_ == RewriteStep::kAdopting && awaits_files_) {
    const bool is_late = now_ms / 1000 - rewrite_started_s_ > kAdoptionWaitS;
    if (is_late || feed_.buffered() > UnwrittenBytesMax()) GiveUpAdoption("the disk is too slow");
    return;
  }
  if (now_ms - looked_ms_ >= kLookMs) {
    looked_ms_ = now_ms;
    feed_.WantChecksum();
  }
  if (const uint64_t before = feed_.file_bytes(); feed_.NoticeOtherWriter())
    sharing_.OnOtherWrote(feed_.file_bytes() - before, feed_.fed());
  if (auto status = rewriting() ? persistence::Status() : feed_.CheckFileExists(); !status.ok()) {
    if (WasReplaced()) return Yield();
    log::Warning(
        "{}: it was deleted while the server was running. Writes are refused until a new append-only file is complete.",
        status.text());
    return Abandon(status);
  }
  if (feed_.sync_broken() && (!rewriting() || is_starting_rewrite())) return Abandon(feed_.failure());
  const bool hangs = feed_.blocked_ms() >= kHungWriteMs;
  if (!feed_.refuses_bytes() && !hangs) return;
  if (server_state_.is_replica() && !hangs && now_ms - reminded_ms_ > kRemindMs) {
    reminded_ms_ = now_ms;
    log::Warning("Replica is applying commands it was unable to write to disk: {}", feed_.last_error());
  }
  // A primary delays its writes while one hangs, so its buffer does not grow.
  if (feed_.buffered() <= UnwrittenBytesMax() || (feed_.last_write_ok() && !server_state_.is_replica())) return;
  log::Warning(
      "Discarding {} bytes that could not be written to the append-only file. The file is left as it is, and will be "
      "replaced by a complete new one when the disk recovers.",
      feed_.buffered());
  Abandon(feed_.last_write_ok() ? persistence::Status::FromErrno(ETIMEDOUT, "write", config_.appenddirname)
                                : feed_.failure());
}

// What a slow or failing disk may leave in memory. While the buffer grows, it needs up to three times its size.
size_t AppendOnlyFile::UnwrittenBytesMax() const {
  constexpr size_t kMin = 2 << 20, kMax = 64 << 20;
  if (!server_state_.is_replica() || config_.memory_limit == 0) return kMax;
  return std::clamp<size_t>(config_.memory_limit / 32, kMin, kMax);
}

uint64_t AppendOnlyFile::total_bytes() const {
  if (!has_base_) return feed_.file_bytes();
  return base_bytes_ + loaded_increment_bytes_ + (feed_.closed_bytes() - replaced_bytes_) + feed_.file_bytes();
}

void AppendOnlyFile::RewriteIfDue() {
  if (rewriting() || !is_wanted()) return;
  const bool needed = base_missing() || feed_.sync_broken();
  const bool due = !needed && config_.auto_aof_rewrite_percentage > 0 && sharing_.IsMainWriter(feed_.fed()) &&
                   total_bytes() > static_cast<uint64_t>(config_.auto_aof_rewrite_min_size) &&
                   (total_bytes() - base_bytes_) * 100 >=
                       std::max<uint64_t>(base_bytes_, 1) * static_cast<uint64_t>(config_.auto_aof_rewrite_percentage);
  const bool retry = loop_.now().mono_ms() / 1000 - rewrite_started_s_ > RewriteRetryS(needed);
  if ((due || needed) && (figures_.aof_last_bgrewrite_ok || retry)) {
    if (due) log::Notice("Starting automatic rewriting of AOF on {} bytes", total_bytes());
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
  if (feed_.timed_out()) return "MISCONF Errors writing to the AOF file: the disk does not respond";
  return {};
}

Error AppendOnlyFile::Drain() {
  if (disk_.DrainFor(DiskState::HungAfter(config_.cluster_node_timeout)) && feed_.DrainUnlessHung()) return {};
  return std::string(DiskState::kHangs);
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
  if (config_.appendfsync == config::AppendFsync::kNo) return;              // who knows when it will be synced
  const bool always = config_.appendfsync == config::AppendFsync::kAlways;  // a primary may be waiting for each sync
  if (!always && !stream_marks_.empty() && now_ms - stream_marks_.back().at_ms < kMarkEveryMs) return;
  // What changes no data is not logged: the old mark goes on.
  if (!stream_marks_.empty() && stream_marks_.back().logged == feed_.fed()) stream_marks_.pop_back();
  stream_marks_.push_back({feed_.fed(), stream_.offset(), now_ms});
}

// ---- rewriting

bool AppendOnlyFile::StartRewrite(bool is_requested) {
  assert(!rewriting());
  // No write depends on such a rewrite, so a lock that only seems taken loses none.
  const bool is_optional = is_requested && (loadable() || !config_.appendonly);
  spares_ = is_optional ? Spares::kLockHolder : may_join_ ? Spares::kWriter : Spares::kNone;
  may_join_ = false;
  if (has_yielded() && is_requested && !is_standalone_replica() && sharing_.MayResumeOnRequest()) Resume();
  if (has_yielded()) {
    log::Warning("Cannot start rewriting the append-only file: another server is using it");
    return false;
  }
  rewrite_started_s_ = loop_.now().mono_ms() / 1000;
  if (attached_ && feed_.sync_broken()) Abandon(feed_.failure());
  if (attached_ && !feed_.last_write_ok()) {
    RewriteNotBegun(feed_.failure());
    return false;
  }
  last_start_failed_ = false;
  step_ = RewriteStep::kWaiting;
  if (!feed_.is_switching() && !awaits_files_) CreateRewriteFiles();
  return true;
}

void AppendOnlyFile::CreateRewriteFiles() {
  using Appending = persistence::AofLog::Appending;
  step_ = RewriteStep::kCreatingFiles;
  awaits_files_ = true;
  const Appending appending = !attached_              ? Appending::kNo
                              : feed_.is_file_empty() ? Appending::kToEmptyIncrement
                                                      : Appending::kYes;
  const auto result = std::make_shared<std::optional<RewriteFiles>>();
  const auto start = [result, log = log_, &files = files_, paths = PathsOf(config_), appending,
                      spares = spares_] {
    const bool is_locked = spares != Spares::kNone && !files.ChangeAofLock(DataFiles::AofLock::kTest);
    const bool is_spared = is_locked && (spares == Spares::kLockHolder || files.HasAofGrownSinceStart());
    if (!is_spared) result->emplace(StartRewriteOf(*log, files, paths, appending));
  };
  disk_.Run(start, [this, result, log = log_, rewrite = ++rewrites_] {
    if (log != log_) return;
    if (*result) return OnRewriteFiles(std::move(**result), rewrite == rewrites_);
    awaits_files_ = false;
    if (rewrite != rewrites_) return;
    step_ = RewriteStep::kNone;
    if (spares_ == Spares::kWriter) return Yield();
    // This is no failure of the disk, so it does not delay automatic rewrites.
    log::Warning("Cannot start rewriting the append-only file: another server has its lock");
    last_start_failed_ = true;
  });
}

void AppendOnlyFile::OnRewriteFiles(RewriteFiles files, bool is_wanted) {
  awaits_files_ = false;
  if (!is_wanted) {
    // The manifest has the new increment as its last one already.
    if (files.ok() && files->increment && attached_) ContinueIn(std::move(files->increment));
    return;
  }
  if (!files.ok()) return RewriteNotBegun(files.status());
  if (!files->increment && !feed_.is_file_empty()) {  // something was logged meanwhile
    disk_.Run([log = log_] { (*log)->AbortRewrite(); }, {});
    return CreateRewriteFiles();
  }
  BeginRewrite(std::move(files->increment));
  rewrite_ = BackgroundSave::ToFile(disk_, std::move(files->base), keyspace_, BaseOptions(rewrite_format_),
                                    [this](const persistence::Status& status) { OnBaseWritten(status); });
  log::Notice("Background append only file rewriting started");
}

// The snapshot for the base must begin right after this.
void AppendOnlyFile::BeginRewrite(std::optional<persistence::AofIncrement> increment) {
  step_ = RewriteStep::kWritingBase;
  if (config_.appendonly) ContinueIn(std::move(increment));
  rewritten_up_to_ = feed_.fed();
  rewritten_stream_offset_ = stream_.offset();
  rewrite_format_ = BaseFormat();
  sharing_.OnOwnBase(stats_.dirty);
}

// Without an increment, the present one is empty and goes on.
void AppendOnlyFile::ContinueIn(std::optional<persistence::AofIncrement> increment) {
  const int db = stream_.selected_db();
  if (!attached_) {
    assert(increment);
    Attach(std::move(*increment));
  } else if (increment) {
    feed_.SwitchTo(std::move(*increment));
  }
  if (server_state_.is_replica()) stream_.set_selected_db(db);
  BeginIncrement();
}

// Each increment tells the time and selects its database afresh. A primary's stream does that by itself; as a replica
// we pass our primary's bytes on unchanged, so the log gets a SELECT of its own.
void AppendOnlyFile::BeginIncrement() {
  stamped_s_ = 0;
  if (!server_state_.is_replica()) return stream_.BeginAnew();
  const std::string db = std::to_string(std::max(0, stream_.selected_db()));
  feed_.Add(protocol::EncodeCommand({"SELECT", db}));
  stream_.BeginAnew();
}

// Function libraries cannot be told as commands, because there is none yet that loads them.
persistence::AofBaseFormat AppendOnlyFile::BaseFormat() const {
  const bool rdb = config_.aof_use_rdb_preamble || keyspace_.HasSectionItems();
  return rdb ? persistence::AofBaseFormat::kRdb : persistence::AofBaseFormat::kCommands;
}

SnapshotOptions AppendOnlyFile::BaseOptions(persistence::AofBaseFormat format) const {
  SnapshotOptions options = RdbOptions(config_, keyspace_, server_state_, stream_, now_s());
  options.info.aof_base = true;
  options.saves_memory = [&state = server_state_] { return state.is_memory_in_danger(); };
  if (format == persistence::AofBaseFormat::kCommands) options.format = SnapshotFormat::kCommands;
  return options;
}

void AppendOnlyFile::RewriteNotBegun(const persistence::Status& why) {
  log::Warning("Cannot start rewriting the append-only file: {}", why.text());
  step_ = RewriteStep::kNone;
  last_start_failed_ = true;
  figures_.aof_last_bgrewrite_ok = false;
  ++figures_.aof_rewrites_failed_in_a_row;
  if (!attached_) LeftWithoutBase(why);
}

void AppendOnlyFile::OnBaseWritten(const persistence::Status& status) {
  figures_.aof_last_held_bytes = rewrite_->held_bytes_max();
  rewrite_.reset();
  step_ = RewriteStep::kFinishing;
  const auto outcome = std::make_shared<persistence::Result<uint64_t>>(0);
  disk_.Run(
      [outcome, log = log_, status, format = rewrite_format_] { *outcome = FinishRewriteOf(**log, status, format); },
      [this, outcome, log = log_, rewrite = rewrites_] {
        if (log == log_ && rewrite == rewrites_) RewriteEnded(*outcome);
      });
}

void AppendOnlyFile::RewriteEnded(const persistence::Result<uint64_t>& base_bytes) {
  const bool ok = base_bytes.ok();
  step_ = RewriteStep::kNone;
  figures_.aof_last_rewrite_time_s = loop_.now().mono_ms() / 1000 - rewrite_started_s_;
  figures_.aof_last_bgrewrite_ok = ok;
  figures_.aof_rewrites_failed_in_a_row = ok ? 0 : figures_.aof_rewrites_failed_in_a_row + 1;
  if (ok) {
    has_base_ = attached_;
    base_bytes_ = *base_bytes;
    loaded_increment_bytes_ = 0;
    replaced_bytes_ = feed_.closed_bytes();
    // With appendfsync no nobody else ever says so.
    synced_stream_offset_ = std::max(synced_stream_offset_, rewritten_stream_offset_);
    feed_.MadeWhole(rewritten_up_to_);
    ++stats_.aof_rewrites;
    log::Notice("Background AOF rewrite finished successfully: the base now has {} bytes", base_bytes_);
    disk_.Run([log = log_] { (*log)->DeleteHistory(); }, {});
  } else {
    log::Warning("Background AOF rewrite failed: {}. {}", base_bytes.status().text(),
                 loadable() ? "The old files remain in use."
                 : config_.appendonly
                     ? "Writes are refused until the append-only file has a complete base; trying again "
                       "every 5 seconds."
                     : "The append-only file stays off.");
  }
  if (!config_.appendonly || !loadable()) LeftWithoutBase(base_bytes.status());
}

// An abandoned log is whole again only with a base that begins after its new increment was opened.
bool AppendOnlyFile::CanAdoptBase() const {
  return base_missing() && !feed_.abandoned() && BaseFormat() == persistence::AofBaseFormat::kRdb;
}

// No command may be missing after the base, so the stream is logged at once. The feed buffers it until it has a file.
void AppendOnlyFile::AdoptBase(std::unique_ptr<persistence::File> file, std::string path) {
  assert(CanAdoptBase());
  log::Notice("The received RDB file becomes the base of the append-only file");
  step_ = RewriteStep::kAdopting;
  rewrite_started_s_ = loop_.now().mono_ms() / 1000;
  last_start_failed_ = false;
  figures_.aof_last_held_bytes = 0;
  attached_ = awaits_files_ = true;
  stream_.AddSink(*this);
  BeginIncrement();
  rewritten_up_to_ = feed_.fed();
  rewritten_stream_offset_ = stream_.offset();

  const auto started = std::make_shared<std::optional<RewriteFiles>>();
  const auto start = [started, log = log_, &files = files_, paths = PathsOf(config_)] {
    RewriteFiles& result = started->emplace(StartRewriteOf(*log, files, paths, persistence::AofLog::Appending::kNo));
    if (result.ok()) result->base.reset();
  };
  disk_.Run(start, [this, started, log = log_] {
    if (log != log_) return;
    RewriteFiles& result = **started;
    if (!result.ok()) return GiveUpAdoption(result.status().text());
    awaits_files_ = false;
    feed_.Open(std::move(*result->increment));
  });

  const auto outcome = std::make_shared<persistence::Result<uint64_t>>(0);
  const auto finish = [outcome, log = log_, &files = files_, path = std::move(path),
                       file = std::make_shared<std::unique_ptr<persistence::File>>(std::move(file))] {
    if (!*log || !(*log)->rewriting()) {
      file->reset();
      return static_cast<void>(files.Remove(path));
    }
    const persistence::Status status = (*log)->FinishRewriteWith(std::move(*file), path);
    *outcome = status.ok() ? persistence::Result<uint64_t>((*log)->base_bytes()) : status;
  };
  disk_.Run(finish, [this, outcome, log = log_, rewrite = ++rewrites_] {
    if (log != log_ || rewrite != rewrites_) return;
    outcome->ok() ? RewriteEnded(*outcome) : GiveUpAdoption(outcome->status().text());
  });
}

// Unlike a failed rewrite, this is no sign of a faulty disk. For example, appenddirname may be on another volume.
void AppendOnlyFile::GiveUpAdoption(std::string_view why) {
  log::Notice("The append-only file cannot use the received RDB file ({}), and is rewritten instead", why);
  Close();
}

Error AppendOnlyFile::RewriteNow() {
  if (attached_) Abandon(feed_.failure());
  Detach();
  if (Error error = Drain()) return error;
  rewrite_started_s_ = loop_.now().mono_ms() / 1000;
  RewriteFiles files = StartRewriteOf(*log_, files_, PathsOf(config_), persistence::AofLog::Appending::kNo);
  if (!files.ok()) {
    RewriteNotBegun(files.status());
    return files.status().text();
  }
  BeginRewrite(std::move(files->increment));
  persistence::Status status;
  const auto made = SnapshotJob::RunToEnd(keyspace_, BaseOptions(rewrite_format_), [&](std::string_view chunk) {
    if (status.ok()) status = files->base->Append(chunk);
  });
  RewriteEnded(FinishRewriteOf(**log_, made.ok() ? status : made, rewrite_format_));
  return figures_.aof_last_bgrewrite_ok ? Error() : "the append-only file has no complete base";
}

// A rewrite that is being finished may still succeed. The files are right either way.
void AppendOnlyFile::GiveUpRewrite() {
  if (std::exchange(step_, RewriteStep::kNone) == RewriteStep::kNone) return;
  ++rewrites_;
  rewrite_.reset();
  disk_.Run(
      [log = log_] {
        if (*log) (*log)->AbortRewrite();
      },
      {});
}

// ---- off and on

void AppendOnlyFile::Attach(persistence::AofIncrement increment) {
  attached_ = true;
  feed_.Open(std::move(increment));
  stream_.AddSink(*this);
}

// Writes no longer go to the log; its files stay. The next rewrite reads the directory again.
void AppendOnlyFile::Detach() {
  GiveUpRewrite();
  stream_.RemoveSink(*this);
  attached_ = has_base_ = awaits_files_ = false;
  stream_marks_.clear();
  synced_stream_offset_ = 0;
  log_ = std::make_shared<Log>();
}

void AppendOnlyFile::Close() {
  Detach();  // first: what is not on disk now never will be, whoever waits for it
  feed_.Close();
  base_bytes_ = 0;
}

// A log that the disk does not take any more: its files stay as they are, until RewriteIfDue has made a new base.
void AppendOnlyFile::Abandon(const persistence::Status& why) {
  if (has_yielded() && attached_) Resume();  // only a new AOF of its own lets this server recover
  Detach();
  feed_.Abandon(why);
}

// A log that should be on and did not get its base is one that the disk does not take.
void AppendOnlyFile::LeftWithoutBase(const persistence::Status& why) {
  if (!config_.appendonly) return Close();
  if (!feed_.abandoned()) Abandon(why);
}

void AppendOnlyFile::TurnOff() {
  const bool was_on = attached_;
  feed_.NoticeOtherWriter();
  // A snapshot will lack the other server's writes.
  if (feed_.has_other_writer()) disk_.Run([&files = files_] { files.ForgetAof(); }, {});
  Close();
  EndYielding();
  const auto leave = [&files = files_, is_standalone = !config_.has_bus()] {
    files.SetAppendOnly(false);
    if (is_standalone) files.ChangeAofLock(DataFiles::AofLock::kRelease);
  };
  disk_.Run(leave, {});
  if (was_on) log::Notice("The append-only file is off; its files stay in {}", config_.appenddirname);
}

void AppendOnlyFile::TurnOn(bool has_only_loaded_aof) {
  Close();
  if (!is_standalone_replica()) EndYielding();
  TakeLock();
  may_join_ = has_only_loaded_aof && !config_.has_bus() && !is_standalone_replica();
  disk_.Run([&files = files_] { files.SetAppendOnly(true); }, {});
}

void AppendOnlyFile::LeaveOldLog() { Close(); }

void AppendOnlyFile::DirectoryReplaced() {
  attached_ ? Abandon(persistence::Status::Invalid("its directory was replaced", config_.appenddirname)) : Detach();
}

void AppendOnlyFile::DatasetDiscarded() {
  feed_.NoticeOtherWriter();
  YieldIfNotAlone();
  attached_ ? Close() : Detach();
}

Error AppendOnlyFile::FinishForShutdown(bool write_missing_base) {
  YieldIfReplaced();
  for (int looks = 0; looks < AofSharing::kLooksOfPrimary && has_yielded() && !is_standalone_replica(); ++looks) {
    constexpr std::chrono::milliseconds kBetweenLooks(100);
    std::this_thread::sleep_for(kBetweenLooks);
    if (sharing_.MayResume({.is_lock_free = files_.ChangeAofLock(DataFiles::AofLock::kTest), .changes = stats_.dirty}))
      Resume();
  }
  if (has_yielded()) return feed_.WriteAndSync();
  if (loadable() && !feed_.sync_broken()) {
    if (Error error = feed_.WriteAndSync()) return error;
    // No data depends on this, so a failure does not stop the shutdown.
    if (positions_.CatchUp(0)) static_cast<void>(feed_.WriteAndSync());
    log::Notice("The append-only file is written and synced");
    return {};
  }
  if (attached_ && !has_base_) LeftWithoutBase(persistence::Status::Invalid("its base was abandoned for the shutdown"));
  if (is_wanted() && !write_missing_base) {
    log::Notice(
        "The append-only file has no complete base, and none is written before the exit: the files hold an earlier "
        "dataset");
  } else if (is_wanted()) {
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
  if (rewriting()) f.aof_current_rewrite_time_s = loop_.now().mono_ms() / 1000 - rewrite_started_s_;
  f.aof_last_write_ok = feed_.last_write_ok() && !feed_.timed_out();
  f.aof_current_size = total_bytes();
  f.aof_base_size = base_bytes_;
  f.aof_buffer_length = feed_.buffered();
  f.aof_pending_bio_fsync = feed_.sync_in_flight() ? 1 : 0;
  f.aof_delayed_fsync = feed_.delayed_syncs();
  return f;
}

}  // namespace tessera
