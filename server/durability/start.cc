// The start of Durability: which files it loads, and which it writes afterwards.
#include <fmt/format.h>

#include <utility>

#include "server/config/config.h"
#include "server/config/options.h"
#include "server/durability/aside_files.h"
#include "server/durability/background_save.h"
#include "server/durability/durability.h"
#include "server/durability/loader.h"
#include "server/durability/preload.h"
#include "server/execution/server_state.h"
#include "server/net/event_loop.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/threads/disk_thread.h"

namespace tessera {

persistence::RecoveryOptions Durability::RecoveryOptionsNow() const {
  return {.aof = AppendOnlyFile::PathsOf(config_),
          .rdb_file_name = config_.dbfilename,
          .append_only = config_.appendonly,
          .load_truncated = config_.aof_load_truncated,
          .corrupt_tail_bytes_max = config_.aof_load_corrupt_tail_max_size,
          .rdb = {.verify_checksum = config_.rdbchecksum && !services_.options.debug.skip_checksums}};
}

Error Durability::LoadAtStart() {
  figures_.last_save_s = now_s();
  last_save_try_s_ = loop_.now().mono_ms() / 1000;
  start_ = std::make_unique<Start>();
  start_->found = files_.Find();
  if (config_.appendonly)
    if (auto status = aof_.Open(); !status.ok())
      return fmt::format("Cannot open the append-only files: {}", status.text());
  if (config_.preload_file.empty()) return LoadNewestFiles();
  log::Warning(
      "Loading {} instead of this server's own files. Remove preload-file before the next start, or the changes from "
      "now on are lost.",
      config_.preload_file);
  return Load(config_.preload_file.starts_with("aof:") ? Source::kAof : Source::kRdb);
}

Error Durability::LoadNewestFiles() {
  const FoundFiles& found = start_->found;
  const Source named = config_.appendonly ? Source::kAof : Source::kRdb;
  // A start from the RDB file would replace the AOF under that server.
  const bool joins_other_server = config_.appendonly && !found.aof.empty() && !aof_.has_lock();
  Source source = joins_other_server ? Source::kAof : found.Choose(config_.appendonly, !config_.save.empty());
  if (source == Source::kAof && named != source)
    log::Notice("Loading the AOF, although appendonly is off: it has newer data than {}. To avoid that, move {} away",
                config_.dbfilename, config_.appenddirname);
  if (source == Source::kRdb && named != source && found.rdb.exists())
    log::Notice("Loading {}, because {}", config_.dbfilename,
                found.aof.empty() ? "there is no AOF yet" : "it has newer data than the AOF");
  if (source == Source::kRdb) FindCrashLog();
  Error error = Load(source);
  if (!error && source == Source::kAof && !joins_other_server && !loop_.stopped() && services_.keyspace.size() == 0 &&
      !services_.keyspace.HasSectionItems() && found.IsRdbForEmptyServer(start_->is_aof_unused)) {
    log::Notice("Loading {}, because the AOF holds no data", config_.dbfilename);
    error = Load(source = Source::kRdb);
  }
  if (error && (source != named || !start_->log.files.empty())) {
    // Redis would not have read these files, so they must not stop the start.
    log::Warning("The newest files cannot be loaded: {}. They are kept, and the start goes on without them",
                 error.text());
    services_.keyspace.FlushAll();
    services_.keyspace.ClearSections();
    while (services_.keyspace.FreeStep()) {
    }
    start_->loaded = {};
    start_->unloaded_log = std::exchange(start_->log, {});
    error = Load(named);
  }
  return error;
}

// The disk thread reads the log, so that clients get LOADING meanwhile.
void Durability::FindCrashLog() {
  const FoundFiles& found = start_->found;
  if (!found.rdb.exists()) return;
  const auto plan = std::make_shared<persistence::CrashLogPlan>();
  const auto is_read = std::make_shared<bool>(false);
  disk_.Run([plan, &files = files_, name = config_.dbfilename,
             id = found.rdb.id] { *plan = persistence::PlanCrashLog(files, name, id); },
            [is_read] { *is_read = true; });
  constexpr std::chrono::milliseconds kShortRead(50);
  if (!disk_.DrainFor(kShortRead)) RunAsLoading([is_read] { return *is_read; });
  if (loop_.stopped() || plan->writes == 0) return;
  if (found.IsRdbPutBack(StatDataFile(plan->files.back().path))) {
    log::Notice("{} was put back, so it is loaded without its crash log", config_.dbfilename);
    start_->unloaded_log = std::move(*plan);
    return;
  }
  log::Notice(
      "The {} writes of the crash log are loaded after {}. To return to that file alone, send "
      "SHUTDOWN NOSAVE, and start the server again",
      plan->writes, config_.dbfilename);
  if (plan->is_damaged)
    log::Warning("The crash log is damaged or has a gap after byte {} of {}. Later writes are not loaded",
                 plan->files.back().bytes, plan->files.back().path);
  start_->log = std::move(*plan);
}

void Durability::RunAsLoading(const std::function<bool()>& is_done) {
  is_preparing_ = true;
  loop_.RunUntil(is_done);
  is_preparing_ = loop_.stopped();
}

Error Durability::Load(Source source) {
  if (loop_.stopped()) return {};
  const bool preloads = !config_.preload_file.empty();
  persistence::RecoveryOptions options = RecoveryOptionsNow();
  options.append_only = source == Source::kAof;
  options.may_have_writer = !aof_.has_lock() || !files_.Look(/*waits=*/true)->has_lock;
  auto plan = preloads ? PlanPreload(files_, config_.preload_file) : persistence::PlanRecovery(files_, options);
  if (!plan.ok()) return fmt::format("Cannot determine which files to load: {}", plan.status().text());
  past_.reset();
  loaded_offset_ = 0;
  if (plan->files.empty()) return {};
  if (options.append_only && aof_.outdated())
    log::Warning("The previous process stopped before its new AOF was complete, so the old one is loaded");
  const persistence::CrashLogPlan& log = start_->log;
  plan->files.insert(plan->files.end(), log.files.begin(), log.files.end());
  plan->bytes += log.bytes;
  const bool is_first_base = plan->files.front().path.find(".1.base.") != std::string::npos;

  // A primary sends its replicas the deletions of expired keys, and a replica waits for them. The commands of a crash
  // log need the very keys that the server had then.
  const bool as_replica = services_.server_state.starts_as_replica();
  start_->expired_at_ms = as_replica ? 0 : UnixUs() / 1000;
  if (!log.files.empty()) start_->expired_at_ms = log.expired_at_ms;
  loader_ = std::make_unique<DatasetApplier>(files_, std::move(*plan), options, services_, PresentKeys::kRefuse,
                                             start_->expired_at_ms);
  loader_->GuardMemory(services_);
  const int64_t started_us = MonotonicUs();
  figures_.loading_start_s = started_us / 1'000'000;
  load_busy_ = true;
  loop_.RunUntil([this] { return !load_busy_; });
  if (std::exchange(load_busy_, false)) return {};  // stopped; the dataset stays marked as incomplete
  const std::string error = loader_->error();
  figures_.last_load_keys_loaded = loader_->rdb().keys_loaded;
  figures_.last_load_keys_expired = loader_->rdb().keys_expired;
  start_->evicted = loader_->evicted_keys();
  start_->is_aof_unused = is_first_base && loader_->commands() == 0;
  FindPast(source, as_replica);
  loader_.reset();
  files_end_.reset();
  if (!error.empty()) return error;
  if (!preloads) {
    (source == Source::kAof ? start_->loaded.aof : start_->loaded.rdb) = true;
    services_.stats.dirty = start_->evicted;
  }
  if (start_->evicted != 0) log::Warning("{} keys were evicted during the load", start_->evicted);
  log::Notice("DB loaded from {}: {:.3f} seconds, {} keys", options.append_only ? "append only file" : "disk",
              static_cast<double>(MonotonicUs() - started_us) / 1e6, services_.keyspace.size());
  return {};
}

void Durability::FindPast(Source source, bool began_as_replica) {
  const bool has_log = !start_->log.files.empty();
  // An outdated AOF may be from before a full synchronisation, and so from another history.
  const bool is_outdated = source == Source::kAof && aof_.outdated();
  loaded_offset_ = is_outdated ? 0 : loader_->replication_offset();
  // After evictions the data is in no replication history, so no partial resynchronisation may follow.
  const bool is_whole = start_->evicted == 0 && !is_outdated;
  // The ID in the base of an AOF or a log is that of its beginning, not of its end.
  const bool is_only_rdb = source == Source::kRdb && !has_log && (config_.preload_file.empty() || !config_.appendonly);
  const bool is_replica = services_.server_state.starts_as_replica();  // a primary may hand over during the load
  const LoadedRdb& rdb = loader_->rdb();
  if (is_whole && is_only_rdb && !rdb.replication_id.empty()) {
    past_ = {.replication_id = rdb.replication_id,
             .offset = loaded_offset_.value_or(0),
             .database = rdb.stream_database,
             .as_replica = began_as_replica || (is_replica && rdb.dropped.empty()),
             .dropped = rdb.dropped};
  } else if (const auto history = loader_->history(); is_whole && history && (config_.has_bus() || has_log)) {
    past_ = {.replication_id = history->id,
             .offset = history->offset,
             .database = loader_->last_database(),
             .as_replica = is_replica,
             .bytes_after_last_change = history->offset - loaded_offset_.value_or(0),
             .recent = loader_->TakeRecentCommands()};
  } else if (config_.has_bus()) {
    past_ = {.offset = loaded_offset_.value_or(0)};
  }
}

std::optional<FilesEnd> Durability::ReadFilesEnd(std::optional<int64_t> from) const {
  // An operator wants the data of preload-file, whatever the replicas have.
  if (loader_ == nullptr || !config_.preload_file.empty() || aof_.outdated()) return std::nullopt;
  return tessera::ReadFilesEnd(files_, loader_->plan(), from);
}

std::optional<int64_t> Durability::FindFilesEnd() {
  files_end_ = ReadFilesEnd(std::nullopt);
  return files_end_ ? std::optional(files_end_->offset) : std::nullopt;
}

void Durability::ReportUnloadedFiles() const {
  const FoundFiles& found = start_->found;
  if (!config_.preload_file.empty()) return;
  if (found.rdb.exists() && !start_->loaded.rdb && !found.IsRdbDispensable())
    log::Warning(
        "{0} is not loaded, and it is not known whether the AOF has its data. To load it instead, stop the server, and "
        "move {1} away. A save keeps it under another name",
        config_.dbfilename, config_.appenddirname);
  if (!found.aof.empty() && !start_->loaded.aof && !found.IsAofInRdb() && !config_.appendonly)
    log::Warning("The AOF in {} is not loaded. To load it instead of {}, start with appendonly yes",
                 config_.appenddirname, config_.dbfilename);
}

void Durability::KeepUnloadedLog() {
  const FoundFiles& found = start_->found;
  persistence::CrashLogPlan& unloaded = start_->unloaded_log;
  if (!files_.Look(/*waits=*/true)->has_lock) return;
  if (unloaded.files.empty() && found.rdb.exists() && !start_->loaded.rdb && !found.IsRdbInAof())
    unloaded = persistence::PlanCrashLog(files_, config_.dbfilename, found.rdb.id);
  if (unloaded.writes == 0) return;
  const std::string kept = NameForUnloaded(config_.dbfilename + ".incr");
  persistence::Status status = files_.MakeDirectory(kept);
  for (const persistence::RecoveryFile& file : unloaded.files)
    if (status.ok()) status = files_.Rename(file.path, persistence::JoinPath(kept, file.path));
  // A save replaces the file that they continue.
  if (status.ok()) status = CopyRdb(config_.dbfilename, persistence::JoinPath(kept, config_.dbfilename));
  if (!status.ok()) return log::Warning("The crash log was not loaded, and cannot be kept: {}", status.text());
  log::Warning(
      "The {} writes of the crash log are not loaded. They are kept in {}. To load them, start a server with that "
      "directory as its dir",
      unloaded.writes, kept);
}

Error Durability::StartWriting() {
  // A longer save would leave the clients and the cluster bus without replies.
  constexpr uint64_t kBlockingBytesMax = 32 << 20;
  const store::Keyspace& keyspace = services_.keyspace;
  const bool may_block = keyspace.memory().total() + keyspace.bytes_on_disk() <= kBlockingBytesMax;
  // After evictions, a later start with more memory would apply the new commands to the evicted keys.
  const bool is_whole = start_->evicted == 0 && config_.preload_file.empty();
  DataFiles::Loaded& loaded = start_->loaded;
  loaded.continues_aof = config_.appendonly && is_whole && !loaded.rdb && !aof_.has_yielded();
  has_loaded_aof_ = loaded.aof;
  loaded.overrules_rdb = loaded.aof && !loaded.rdb && !config_.appendonly;
  files_.BeginRun(start_->found, loaded, now_s());
  ReportUnloadedFiles();
  KeepUnloadedLog();
  crash_log_.Start(start_->log);
  // The save points of a second server must not replace the RDB file for writes that it has only read.
  if (files_.Look(/*waits=*/true)->has_lock) services_.stats.dirty += start_->log.writes;
  dirty_at_start_ = services_.stats.dirty;

  Error error;
  if (config_.appendonly) files_.SetAppendOnly(true);
  if (loaded.continues_aof) {
    error = aof_.Start();
  } else if (config_.appendonly && !aof_.has_yielded()) {
    aof_.LeaveOldLog();
    // After a failure, the server refuses writes and tries again.
    may_block ? static_cast<void>(aof_.RewriteNow()) : static_cast<void>(aof_.StartRewrite());
    RunAsLoading([this] { return !aof_.rewriting(); });
  } else if (!is_whole) {
    crash_log_.AwaitRegularSave();
  } else if (loaded.rdb) {
    crash_log_.ContinueLoaded(start_->log, start_->found.rdb.id, start_->expired_at_ms);
  } else if (crash_log_.WantsSnapshot()) {
    may_block ? SaveNow(SaveReason::kCrashLog) : BeginSave(SaveReason::kCrashLog);
    RunAsLoading([this] { return save_ == nullptr; });
  }
  crash_log_.Write(AofFeed::Caller::kCommand);
  earlier_runs_ = std::move(start_->found.record.runs);
  start_.reset();
  return error;
}

}  // namespace tessera
