#include "server/durability/durability.h"

#include <fmt/format.h>
#include <unistd.h>

#include <chrono>
#include <initializer_list>
#include <thread>
#include <utility>

#include "persistence/files/atomic_file.h"
#include "persistence/rdb/rdb_id.h"
#include "server/base/one_line.h"
#include "server/base/random.h"
#include "server/clients/clients.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/durability/background_save.h"
#include "server/durability/file_check.h"
#include "server/durability/left_files.h"
#include "server/durability/loader.h"
#include "server/durability/rdb_options.h"
#include "server/durability/snapshot_job.h"
#include "server/execution/context.h"
#include "server/execution/execution_unit.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/reply_later.h"
#include "server/execution/server_state.h"
#include "server/memory/memory_meter.h"
#include "server/memory/tiering/tiering.h"
#include "server/net/event_loop.h"
#include "server/records/activity_log.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/threads/disk_thread.h"
#include "server/values/types.h"

namespace tessera {
namespace {

constexpr int64_t kRetryAfterFailedSaveS = 5;
constexpr int64_t kStartWaitUs = 1'000'000;
constexpr std::string_view kSaveInProgress = "ERR Background save already in progress";
constexpr std::string_view kSaveHangs = "ERR Cannot save: the disk does not respond";
constexpr std::string_view kIncomplete = "ERR The dataset is not complete yet";

// The first digit keeps an RDB writer from storing it as a number.
std::string NewSnapshotId() { return fmt::format("a{:016x}", RandomSeed()); }

}  // namespace

Durability::Durability(EventLoop& loop, DiskThread& disk, DataFiles& files, Services& services,
                       ReplicationStream& stream)
    : loop_(loop),
      disk_(disk),
      files_(files),
      services_(services),
      config_(services.config),
      stream_(stream),
      standby_(loop, [&services] { services.memory.FollowThread(); }),
      aof_(loop, disk, standby_, files, services.options, services.keyspace, services.server_state, services.latency,
           services.stats, stream, services.barrier),
      crash_log_(loop, disk, standby_, files, services, stream) {
  loop.AddBackgroundWork([this] { return Work(); });
}

Durability::~Durability() = default;

// A slice of everything under way; true while more can be done at once.
bool Durability::Work() {
  bool more = false;
  // The rest of the dataset would not fit into memory, so the load waits until tiering-dir can be written again.
  if (load_busy_ && (services_.tiering == nullptr || services_.tiering->writes() != Tiering::Writes::kFail)) {
    load_busy_ = loader_->Step(loop_.now().unix_ms);
    more = load_busy_ && loader_->resting_us() == 0;
  }
  if (save_ != nullptr) more |= save_->Step();
  more |= aof_.StepRewrite();
  return more;
}

void Durability::ListBufferHolders(BufferHolders& holders) const {
  if (save_ != nullptr) holders.push_back(save_->AsBufferHolder("the save of the RDB file"));
  if (const BackgroundSave* rewrite = aof_.running_rewrite())
    holders.push_back(rewrite->AsBufferHolder("the rewrite of the AOF"));
}

int64_t Durability::now_s() const { return loop_.now().unix_s(); }

bool Durability::dataset_incomplete() const {
  return services_.server_state.is_loading() || (discarded_ && services_.server_state.is_replica());
}

Error Durability::Reload(Source source, Room room) {
  if (source == Source::kAof && standby_.serving()) return "a write to the append-only file has not returned";
  if (disk_hangs()) return std::string(DiskState::kHangs);
  if (source == Source::kAof) WriteLog();
  if (Error error = aof_.Drain()) return error;
  persistence::RecoveryOptions options = RecoveryOptionsNow();
  options.append_only = source == Source::kAof;
  auto plan = persistence::PlanRecovery(files_, options);
  if (!plan.ok()) return plan.status().text();
  if (plan->files.empty()) return "there is nothing to load";
  if (source != Source::kAof) {  // the file may be another server's, and has to be readable before ours is dropped
    const persistence::RdbReaderOptions skim = {.verify_checksum = options.rdb.verify_checksum, .skim = true};
    if (FileCheck check = CheckRdb(files_, plan->files.front().path, services_.types.list(), skim);
        !check.error.empty())
      return check.error;
  }
  store::Keyspace& keyspace = services_.keyspace;
  crash_log_.Pause("the dataset was loaded again");
  if (room == Room::kFlush) keyspace.FlushAll();
  keyspace.ClearSections();
  const auto mode = keyspace.SetExpiryMode(store::ExpiryMode::kIgnore);
  DatasetApplier applier(files_, std::move(*plan), options, services_,
                         room == Room::kFlush ? PresentKeys::kRefuse : PresentKeys::kReplace, /*expired_at_ms=*/0);
  while (applier.Step(loop_.now().unix_ms))
    std::this_thread::sleep_for(std::chrono::microseconds(applier.resting_us()));
  keyspace.SetExpiryMode(mode);
  services_.stats.dirty = dirty_at_last_save_ = 0;
  return applier.error();
}

// ---- the turn

void Durability::WriteLog() {
  aof_.EndOfTurn(save_ != nullptr, AofFeed::Caller::kCommand);
  if (!files_left_) crash_log_.Write(AofFeed::Caller::kCommand);
}

void Durability::WriteLogEarly() {
  aof_.Write(save_ != nullptr, AofFeed::Caller::kEndOfIteration);
  crash_log_.Write(AofFeed::Caller::kEndOfIteration);
}

void Durability::EndOfTurn() {
  aof_.EndOfTurn(save_ != nullptr, AofFeed::Caller::kEndOfIteration);
  crash_log_.Write(AofFeed::Caller::kEndOfIteration);
  if (std::exchange(delayed_writes_, delays_writes()) && !delays_writes()) [[unlikely]]
    services_.clients.held().Release({Obstacle::Reason::kDisk});
  if (std::exchange(save_scheduled_, false)) StartBackgroundSave();
  if (std::exchange(rewrite_scheduled_, false)) StartRewrite();
  if (on_emptied_ && looks_for_rdb_ == 0 && save_ == nullptr && !aof_.rewriting()) FinishEmptying();
}

void Durability::WatchDiskThread() {
  const bool hung_before = disk_thread_hangs();
  const uint64_t job = disk_.RunningJob();
  if (std::exchange(disk_job_, job) != job) disk_job_wait_.Reset();
  disk_job_wait_.Tick(loop_.now().mono_ms(), job != 0);
  if (disk_thread_hangs() && !hung_before)
    log::Warning("Saves and AOF rewrites make no progress: {}", DiskState::kHangs);
}

bool Durability::disk_thread_hangs() const {
  return disk_job_wait_.waited_ms() >= DiskState::HungAfter(config_.cluster_node_timeout).count() &&
         disk_.RunningJob() == disk_job_;
}

void Durability::Cron(bool is_link_up) {
  WatchDiskThread();
  aof_.WatchAndSync(save_ != nullptr);
  delayed_writes_ |= delays_writes();  // the sync may end before this iteration does
  if (!services_.server_state.is_replica()) discarded_ = false;
  if (start_ != nullptr) return;
  aof_.WatchOtherServers(is_link_up);
  FollowConfiguration();
  if (save_ != nullptr && save_reason_ != SaveReason::kCrashLog) crash_log_.YieldToSave();
  if (dataset_incomplete() || services_.options.debug.pause_cron) return;
  SaveIfDue();
  if (save_ == nullptr && received_rdbs_ == 0 && !services_.keyspace.hidden_slots().any() &&
      crash_log_.WantsSnapshot() && !services_.server_state.is_shutting_down() &&
      !services_.server_state.is_memory_in_danger())
    BeginSave(SaveReason::kCrashLog);
  aof_.RewriteIfDue();
}

void Durability::FollowConfiguration() {
  if (start_ == nullptr) crash_log_.Cron(/*awaits_aof=*/config_.appendonly && !aof_.loadable());
}

DiskState Durability::disk_state() const {
  const AofFeed& feed = aof_.feed();
  const bool is_refusal_for_waiting = feed.timed_out() && feed.last_write_ok();
  const Tiering::Figures tiering = services_.tiering != nullptr ? services_.tiering->figures() : Tiering::Figures();
  return {.has_error = !is_refusal_for_waiting && !WriteRefusal().empty(),
          .blocked_ms = feed.blocked_ms(),
          .background_wait_ms = feed.sync_wait_ms(),
          .tiering_fails = !tiering.is_disk_ok(),
          .has_damaged_values = tiering.damaged_records != 0};
}

std::string Durability::WriteRefusal() const {
  if (config_.stop_writes_on_bgsave_error && !figures_.last_bgsave_ok && !config_.save.empty() && !excuses_failed_save_)
    return "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Commands "
           "that may modify the data set are disabled, because this instance is configured to report errors during "
           "writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for "
           "details about the RDB error." +
           (last_save_error_ ? " Reason: " + OneLine(last_save_error_.text().substr(sizeof "ERR")) : "");
  return aof_.WriteRefusal();
}

// ---- RDB

void Durability::SaveIfDue() {
  if (save_ != nullptr && save_reason_ != SaveReason::kCrashLog) return;
  const uint64_t changes = services_.stats.dirty - dirty_at_last_save_;
  const bool retry_now = loop_.now().mono_ms() / 1000 - last_save_try_s_ > kRetryAfterFailedSaveS;
  for (const config::SavePoint& point : config_.save) {
    // After a failure without looking at changes: writes are refused, so there may never be any.
    if (figures_.last_bgsave_ok ? changes < static_cast<uint64_t>(point.changes) ||
                                      loop_.now().mono_ms() / 1000 - last_save_try_s_ <= point.seconds
                                : !retry_now)
      continue;
    if (figures_.last_bgsave_ok) {
      log::Notice("{} changes in {} seconds. Saving...", point.changes, point.seconds);
    } else {
      log::Notice("Trying again to save");
    }
    StartBackgroundSave();
    break;
  }
}

Error Durability::Save() {
  if (save_ != nullptr && save_reason_ == SaveReason::kBackground) return std::string(kSaveInProgress);
  if (dataset_incomplete()) return std::string(kIncomplete);
  if (disk_hangs()) return std::string(kSaveHangs);
  SaveNow(SaveReason::kCommand);
  return last_save_error_;
}

SnapshotOptions Durability::PrepareSave(SaveReason reason) {
  save_.reset();
  save_reason_ = reason;
  dirty_at_save_start_ = services_.stats.dirty;
  if (reason != SaveReason::kCrashLog) ++saves_started_;
  disk_.Run([&files = files_, replaces_aof = !aof_.loadable()] { files.BeginSnapshot(replaces_aof); }, {});
  SnapshotOptions options = OwnFileOptions(config_, services_.keyspace, services_.server_state, stream_, now_s());
  // The earlier changes of a transaction reach the stream only after this. A replay may repeat them after FLUSHALL.
  const bool fits_stream = !options.slot_filter && (!services_.unit.nested() || reason == SaveReason::kFlush);
  saved_id_ = fits_stream && !config_.states_persistence ? NewSnapshotId() : std::string();
  options.info.snapshot_id = saved_id_;
  if (!saved_id_.empty()) crash_log_.BeginSave(saved_id_);
  return options;
}

void Durability::PrepareSend(SnapshotOptions& options) {
  const bool is_whole = options.functions && !options.slot_filter && !services_.keyspace.hidden_slots().any();
  if (!is_whole || (config_.save.empty() && !config_.appendonly)) return;
  options.info.snapshot_id = NewSnapshotId();
  if (!services_.unit.nested()) crash_log_.BeginSend(options.info.snapshot_id);
  disk_.Run([&files = files_, id = options.info.snapshot_id] { files.NoteSentSnapshot(id); }, {});
}

void Durability::SaveNow(SaveReason reason) {
  const SnapshotOptions options = PrepareSave(reason);
  disk_.Drain();  // what was given up, or received before, must not come into force after this save
  const std::string temporary = TemporaryRdbName();
  auto file = persistence::AtomicFile::Create(files_, config_.dbfilename, temporary);
  persistence::Status status = file.ok() ? persistence::Status() : file.status();
  if (status.ok()) {
    const persistence::Status made = SnapshotJob::RunToEnd(services_.keyspace, options, [&](std::string_view chunk) {
      if (status.ok()) status = file->Append(chunk);
    });
    if (status.ok()) status = made;
    if (status.ok()) status = file->Commit();
  }
  SaveEnded(status);
}

void Durability::SaveAndReply(CommandContext& ctx) {
  Session& session = ctx.session;
  if (session.link == nullptr) {  // it cannot be blocked
    const Error error = Save();
    return error ? session.reply.Error(error.text()) : session.reply.Ok();
  }
  if (save_ != nullptr && save_reason_ == SaveReason::kBackground) return session.reply.Error(kSaveInProgress);
  if (dataset_incomplete()) return session.reply.Error(kIncomplete);
  const uint64_t wanted = saves_started_ + 1;
  // The running snapshot may lack this client's writes. Starting it again could keep the other client waiting for ever.
  save_again_ = save_ != nullptr && save_reason_ == SaveReason::kCommand;
  if (!save_again_) BeginSave(SaveReason::kCommand);
  const auto has_ended = [this, wanted] {
    return last_ended_save_ >= wanted || save_ == nullptr || disk_thread_hangs();
  };
  DeferUntil(ctx, 0, has_ended, [this, wanted](Session& client, WakeReason) {
    if (last_ended_save_ < wanted)
      return client.reply.Error(disk_thread_hangs() ? kSaveHangs : "ERR The save was cancelled");
    last_save_error_ ? client.reply.Error(last_save_error_.text()) : client.reply.Ok();
  });
}

void Durability::DirectoryReplaced() {
  disk_.Run([&files = files_] { files.DirectoryReplaced(); }, {});
  crash_log_.Pause("its directory was replaced");
  aof_.DirectoryReplaced();
  save_.reset();
  if (!config_.save.empty() && !dataset_incomplete()) StartBackgroundSave();
}

Durability::Started Durability::StartBackgroundSave() {
  const bool is_requested = save_reason_ == SaveReason::kBackground || save_reason_ == SaveReason::kCommand;
  if (save_ != nullptr && is_requested) return Started::kAlreadyRunning;
  if (dataset_incomplete()) return Started::kFailed;
  if (services_.unit.nested()) {
    save_scheduled_ = true;
    return Started::kScheduled;
  }
  last_save_try_s_ = loop_.now().mono_ms() / 1000;
  BeginSave(SaveReason::kBackground);
  log::Notice("Background saving started");
  return Started::kYes;
}

void Durability::ReplyWhenSaveHasBegun(CommandContext& ctx, const StartReply& reply) {
  if (ctx.session.link == nullptr) return reply(ctx.session, false);
  DeferUntil(
      ctx, loop_.now().mono_us + kStartWaitUs, [this] { return save_ == nullptr || save_->has_file(); },
      [this, reply](Session& client, WakeReason) { reply(client, last_save_had_no_file_); });
}

void Durability::BeginSave(SaveReason reason) {
  if (save_ != nullptr && save_reason_ == SaveReason::kFlush) save_->Detach();  // the new save may never end
  SnapshotOptions options = PrepareSave(reason);
  save_again_ = last_save_had_no_file_ = false;
  save_started_s_ = loop_.now().mono_ms() / 1000;
  // FLUSHALL is not in the stream yet. A replica that started from this file would continue with all the old keys gone.
  if (reason == SaveReason::kFlush) options.info.replication_id = {};
  // The save after FLUSHALL must be able to hand over all its output at once; see BackgroundSave::Detach.
  if (reason != SaveReason::kFlush)
    options.saves_memory = [this] { return services_.server_state.is_memory_in_danger(); };
  const std::string temporary = TemporaryRdbName();
  save_ = BackgroundSave::ToReplacedFile(disk_, files_, config_.dbfilename, temporary, services_.keyspace, options,
                                         [this](const persistence::Status& status) { SaveEnded(status); });
}

Durability::Cancelled Durability::CancelBackgroundSave() {
  if (save_ != nullptr && save_reason_ == SaveReason::kBackground) {
    save_.reset();
    log::Notice("Background saving cancelled: the old {} is untouched", config_.dbfilename);
    return Cancelled::kRunning;
  }
  return std::exchange(save_scheduled_, false) ? Cancelled::kScheduled : Cancelled::kNone;
}

void Durability::SaveEnded(const persistence::Status& status) {
  const bool is_for_crash_log = save_reason_ == SaveReason::kCrashLog;
  status.ok() ? crash_log_.OnSaved(saved_id_) : crash_log_.OnSaveFailed(status, is_for_crash_log);
  if (is_for_crash_log) {
    // Clients see only the saves that Redis would make.
    if (!status.ok()) log::Warning("Cannot save {} for the crash log: {}", config_.dbfilename, status.text());
    return save_.reset();
  }
  last_ended_save_ = saves_started_;
  last_save_error_ = status.ok() ? Error() : Error("ERR " + status.text());
  flushed_ms_ = 0;
  if (status.ok()) {
    figures_.last_bgsave_ok = true;
    figures_.last_save_s = now_s();
    last_save_try_s_ = loop_.now().mono_ms() / 1000;
    dirty_at_last_save_ = dirty_at_save_start_;
    ++services_.stats.rdb_saves;
  }
  if (save_reason_ == SaveReason::kBackground) {
    BackgroundSaveEnded(status);
  } else if (status.ok()) {
    log::Notice("DB saved on disk");
  } else {
    log::Warning("Saving to {} failed: {}. The old file is untouched.", config_.dbfilename, status.text());
  }
  save_.reset();
  if (std::exchange(save_again_, false) && !dataset_incomplete()) BeginSave(SaveReason::kCommand);
}

void Durability::BackgroundSaveEnded(const persistence::Status& status) {
  last_save_had_no_file_ = !save_->has_file();
  figures_.rdb_last_held_bytes = save_->held_bytes_max();
  figures_.last_bgsave_time_s = loop_.now().mono_ms() / 1000 - save_started_s_;
  // A save that this server has dropped is no sign of a faulty disk.
  excuses_failed_save_ = save_->was_dropped() && (figures_.last_bgsave_ok || excuses_failed_save_);
  figures_.last_bgsave_ok = status.ok();
  services_.activity.AddEvent(status.ok() ? "Saved the RDB file" : "Failed to save the RDB file");
  if (status.ok()) {
    log::Notice("Background saving terminated with success: {} is complete", config_.dbfilename);
  } else {
    log::Warning("Background saving error: {}. The old {} is untouched; {}", status.text(), config_.dbfilename,
                 config_.save.empty() ? "it is not retried" : "the save points will retry it");
  }
}

// ---- what concerns both kinds of files

Durability::Started Durability::StartRewrite() {
  if (aof_.rewriting()) return Started::kAlreadyRunning;
  if (dataset_incomplete()) return Started::kFailed;
  if (services_.unit.nested()) {
    rewrite_scheduled_ = true;
    return Started::kScheduled;
  }
  return aof_.StartRewrite(/*is_requested=*/true) ? Started::kYes : Started::kFailed;
}

void Durability::ReplyWhenRewriteHasBegun(CommandContext& ctx, const StartReply& reply) {
  if (!aof_.is_starting_rewrite() || services_.unit.nested() || ctx.session.link == nullptr)
    return reply(ctx.session, false);
  DeferUntil(
      ctx, loop_.now().mono_us + kStartWaitUs, [this] { return !aof_.is_starting_rewrite(); },
      [this, reply](Session& client, WakeReason) { reply(client, aof_.last_start_failed()); });
}

// Until the files exist, a start with appendonly would not load the RDB file.
void Durability::ReplyWhenAofExists(CommandContext& ctx, const StartReply& reply) {
  if (!aof_.is_starting_rewrite() || services_.unit.nested() || ctx.session.link == nullptr)
    return reply(ctx.session, false);
  const std::chrono::microseconds limit = DiskState::HungAfter(config_.cluster_node_timeout);
  DeferUntil(
      ctx, loop_.now().mono_us + limit.count(), [this] { return !aof_.is_starting_rewrite(); },
      [this, reply](Session& client, WakeReason) {
        reply(client, aof_.is_starting_rewrite() || aof_.last_start_failed());
      });
}

Error Durability::SetAppendOnly(bool on) {
  if (!on) {
    aof_.TurnOff();
    return {};
  }
  aof_.TurnOn(has_loaded_aof_ && services_.stats.dirty == dirty_at_start_ && !has_replaced_dataset_);
  // The new base waits for a dataset that is just arriving.
  if (dataset_incomplete() || StartRewrite() != Started::kFailed) return {};
  return "Unable to turn on AOF. Check server logs.";
}

Error Durability::ChangeDirectory(const std::function<Error()>& change) {
  if (disk_hangs()) return std::string(DiskState::kHangs);
  const bool was_saving = save_ != nullptr && save_reason_ != SaveReason::kCrashLog;
  save_.reset();
  aof_.LeaveOldLog();
  Error error = aof_.Drain();  // what is under way there uses relative names
  if (!error) error = change();
  if (was_saving) StartBackgroundSave();
  if (config_.appendonly)
    if (Error own = SetAppendOnly(true); !error) error = std::move(own);
  return error;
}

void Durability::AllFlushed() {
  if (files_left_ || dataset_incomplete()) return;
  if (save_ != nullptr && save_reason_ == SaveReason::kFlush) return;  // it is saving an empty dataset already
  const bool is_awaited = save_ != nullptr && save_reason_ == SaveReason::kCommand;
  if (save_ != nullptr) log::Notice("The dataset was flushed: aborting the running background save");
  save_.reset();
  if (config_.save.empty() && !is_awaited) return;
  BeginSave(SaveReason::kFlush);
  flushed_ms_ = loop_.now().mono_ms();
}

bool Durability::is_saving_flush() const {
  return flushed_ms_ != 0 && save_ != nullptr && loop_.now().mono_ms() - flushed_ms_ < config_.cluster_node_timeout;
}

void Durability::FinishSavingFlush() {
  if (!is_saving_flush() || SyncedStreamOffset() >= 0) return;
  if (save_reason_ == SaveReason::kFlush) save_->Detach();  // otherwise BeginSave has done that
  constexpr std::chrono::milliseconds kStep(5);
  const int64_t end_us = MonotonicUs() + (flushed_ms_ + config_.cluster_node_timeout - loop_.now().mono_ms()) * 1000;
  while (!disk_.DrainFor(kStep) && MonotonicUs() < end_us) services_.scheduler.KeepAlive();
}

void Durability::EmptyFiles(std::function<void()> done) {
  save_.reset();
  aof_.LeaveOldLog();
  crash_log_.Discard();
  if (!config_.appendonly) disk_.Run([&files = files_] { files.ForgetAof(); }, {});
  last_save_error_ = {};
  on_emptied_ = [earlier = std::exchange(on_emptied_, nullptr), done = std::move(done)] {
    if (earlier) earlier();
    done();
  };
  if (config_.appendonly) aof_.StartRewrite();  // if it fails, Cron tries again
  // Beside an AOF and without save points, an RDB file is a user's backup.
  if (config_.appendonly && config_.save.empty()) return;
  // A received file may be about to take its place.
  const auto exists = std::make_shared<bool>(false);
  ++looks_for_rdb_;
  disk_.Run([exists, &files = files_, path = config_.dbfilename] { *exists = files.FileSize(path).ok(); },
            [this, exists] {
              --looks_for_rdb_;
              if (*exists && !dataset_incomplete()) BeginSave(SaveReason::kFlush);
            });
}

void Durability::FinishEmptying() {
  // A full disk still lets a file go.
  const auto remove = [&files = files_, path = config_.dbfilename, not_saved = static_cast<bool>(last_save_error_)] {
    if (!not_saved) return;
    if (const auto status = files.Remove(path); status.ok()) {
      log::Warning("{} is removed instead: it held keys of the primary that this node has left", path);
    } else {
      log::Warning("{}. Remove it before the next start: it holds keys of the primary that this node has left",
                   status.text());
    }
  };
  disk_.Run(remove, std::exchange(on_emptied_, nullptr));
}

void Durability::DatasetDiscarded() {
  discarded_ = true;
  save_.reset();
  crash_log_.DatasetDiscarded();
  aof_.DatasetDiscarded();
}

void Durability::KeepReceivedRdb(std::unique_ptr<persistence::File> rdb, std::string path) {
  const std::string id = config_.states_persistence ? std::string() : persistence::ReadRdbId(*rdb);
  if (!id.empty()) crash_log_.BeginSave(id);
  const auto status = std::make_shared<persistence::Status>();
  const auto keep = [status, file = std::make_shared<std::unique_ptr<persistence::File>>(std::move(rdb)),
                     &files = files_, from = std::move(path), to = config_.dbfilename] {
    files.BeginSnapshot(/*replaces_aof=*/true, /*is_received=*/true);
    *status = (*file)->Sync();
    file->reset();  // some network file systems cannot rename an open file
    if (status->ok()) *status = files.Rename(from, to);
    if (status->ok()) *status = files.SyncDirectory(".");
    if (status->ok()) return;
    log::Warning("Cannot keep the received dataset as {}: {}", to, status->text());
    static_cast<void>(files.Remove(from));
  };
  ++received_rdbs_;
  disk_.Run(keep, [this, status, id] {
    --received_rdbs_;
    status->ok() ? crash_log_.OnSaved(id) : crash_log_.OnSaveFailed(*status, /*is_own=*/false);
  });
}

void Durability::DatasetReplaced() {
  discarded_ = false;
  has_replaced_dataset_ = true;
  if (aof_.base_missing()) aof_.StartRewrite();  // if it fails, Cron tries again
}

void Durability::DatasetReplacedBy(std::unique_ptr<persistence::File> rdb, std::string path) {
  discarded_ = false;
  ++services_.stats.dirty;  // dbfilename still has the old dataset, so a save point must replace it
  aof_.AdoptBase(std::move(rdb), std::move(path));
}

Error Durability::FinishForShutdown(LastFiles wanted) {
  // Every further step would hang too, and with it the loop.
  if (disk_watch_.hangs()) return std::string(DiskState::kHangs);
  const bool only_discards = wanted.discards_crash_log && !config_.states_persistence && flushed_ms_ == 0;
  // The keys from before a FLUSHALL must not come back, even with NOSAVE.
  if (save_ != nullptr && save_reason_ == SaveReason::kFlush) save_->Detach();
  wanted.rdb |= flushed_ms_ != 0 && save_ != nullptr && services_.keyspace.size() == 0;
  if (save_ != nullptr) log::Notice("Aborting the running background save");
  save_.reset();
  if (aof_.rewriting()) {
    log::Notice("Aborting the running AOF rewrite");
    aof_.GiveUpRewrite();
  }
  if (only_discards) {
    // Redis would not use the disk at all.
    constexpr std::chrono::seconds kDiscardWait(3);
    if (start_ == nullptr) crash_log_.Discard();
    return disk_.DrainFor(kDiscardWait) ? Error() : std::string(DiskState::kHangs);
  }
  if (Error error = aof_.Drain()) return error;  // what was given up must not come into force after the last save
  if (Error error = aof_.FinishForShutdown(wanted.missing_aof_base && !dataset_incomplete())) return error;
  if (!standby_.serving()) WriteLog();
  if (wanted.rdb && dataset_incomplete()) {
    log::Notice("Not saving: the dataset is not fully loaded, so the files keep their previous contents");
  } else if (wanted.rdb && !wanted.even_unchanged_rdb && ShouldSpareRdb()) {
    log::Notice("Not saving: this server has changed nothing, and {} is not its own", config_.dbfilename);
  } else if (wanted.rdb) {
    log::Notice("Saving the final RDB snapshot before exiting.");
    const bool had_log = crash_log_.has_files();
    Error error = Save();
    if (error && had_log && !crash_log_.has_files()) error = Save();  // the log has given up its room
    if (error) return error;
    wanted.discards_crash_log |= files_.IsHome(config_);
  }
  if (!wanted.discards_crash_log || start_ != nullptr) return {};
  crash_log_.Discard();
  return aof_.Drain();
}

// Redis would replace the file with older data, or with none.
bool Durability::ShouldSpareRdb() {
  if (services_.stats.dirty != dirty_at_start_ || has_replaced_dataset_ || !files_.IsHome(config_)) return false;
  const DataFiles::State state = *files_.Look(/*waits=*/true);
  const bool is_empty = services_.keyspace.size() == 0 && !services_.keyspace.HasSectionItems();
  // The AOF may have had more than the RDB file.
  const bool has_only_read_rdb = state.is_lock_taken && !has_loaded_aof_;
  return !state.rdb_id.empty() && (has_only_read_rdb || (is_empty && !state.is_own_rdb));
}

Durability::Figures Durability::figures() const {
  Figures f = figures_;
  static_cast<AppendOnlyFile::Figures&>(f) = aof_.figures();
  static_cast<CrashLog::Figures&>(f) = crash_log_.figures();
  f.loading = loading();
  if (loader_ != nullptr) {
    f.loading_total_bytes = loader_->total_bytes();
    f.loading_loaded_bytes = loader_->loaded_bytes();
    f.loading_saved_memory = loader_->rdb().saved_memory;
  }
  f.changes_since_last_save = services_.stats.dirty - dirty_at_last_save_;
  f.bgsave_in_progress = save_ != nullptr && save_reason_ == SaveReason::kBackground;
  if (f.bgsave_in_progress) f.current_bgsave_time_s = loop_.now().mono_ms() / 1000 - save_started_s_;
  if (f.loading) f.aof_rewrite_scheduled = false;
  for (const BackgroundSave* job : std::initializer_list<const BackgroundSave*>{save_.get(), aof_.rewrite()}) {
    if (job == nullptr) continue;
    f.snapshot_keys_processed = job->keys_done();
    f.snapshot_keys_total = job->keys_total();
    f.held_bytes += job->held_bytes();
    f.held_bytes_max += job->held_bytes_max();
  }
  return f;
}

}  // namespace tessera
