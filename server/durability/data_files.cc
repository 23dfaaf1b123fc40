#include "server/durability/data_files.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <utility>

#include "persistence/aof/recovery.h"
#include "persistence/crc64.h"
#include "persistence/rdb/rdb_id.h"
#include "server/durability/append_only_file.h"
#include "server/durability/aside_files.h"
#include "server/durability/left_files.h"
#include "server/durability/node_file_names.h"
#include "server/durability/old_takeover.h"
#include "server/records/log.h"

namespace tessera {
namespace {

constexpr int64_t kNsPerSecond = 1'000'000'000;

int64_t Nanoseconds(const timespec& time) { return (time.tv_sec * kNsPerSecond) + time.tv_nsec; }

FileStamp StampOf(const std::string& path) {
  struct stat file = {};
  return stat(path.c_str(), &file) == 0 ? FileStamp{file.st_ino, Nanoseconds(file.st_mtim)} : FileStamp();
}

RdbFile IdentifyRdb(const std::string& path) {
  const FileStamp stamp = StampOf(path);
  if (stamp == FileStamp()) return {};
  const auto file = persistence::PosixFileSystem().Open(path, persistence::OpenMode::kRead);
  return {.id = file.ok() ? persistence::ReadRdbId(**file) : "unreadable", .stamp = stamp};
}

}  // namespace

int64_t ChangeTimeNs(const std::string& path) {
  struct stat file = {};
  return stat(path.c_str(), &file) == 0 ? Nanoseconds(file.st_ctim) : 0;
}

// ---- start and stop

Error DataFiles::Prepare(config::Config& config) {
  RemoveLeftImages(*this, ".");
  if (Error error = ChooseNodeFileNames(config, record_file_, aof_lock_)) return error;
  std::error_code error;
  dir_ = config.dir;
  dbfilename_ = config.dbfilename;
  working_directory_ = std::filesystem::current_path(error);
  rdb_path_ = persistence::JoinPath(working_directory_, dbfilename_);
  aof_ = AppendOnlyFile::PathsOf(config);
  if (aof_lock_.is_held()) aof_lock_.Write(dbfilename_ + "\n");
  return FinishOldTakeover(aof_).text();
}

FoundFiles DataFiles::Find() {
  const std::scoped_lock lock(mutex_);
  // A start that fails must leave a new directory as it was.
  const FileStamp stamp = StampOf(record_file_.path());
  if (stamp != FileStamp()) record_file_.TryLock();
  FoundFiles found;
  found.record = DataRecord::Parse(record_file_.Read());
  found.is_copy = stamp == FileStamp() || stamp != found.record.self;
  found.rdb = PresentRdb();
  found.rdb_changed_ns = ChangeTimeNs(rdb_path_);
  const AofFiles aof = IdentifyAof();
  found.aof = aof.digest;
  found.aof_changed_ns = aof.changed_ns;
  if (aof.base_id != found.record.aof_base) found.record.aof = DataRecord::Aof::kUnknown;
  return found;
}

void DataFiles::BeginRun(const FoundFiles& found, Loaded loaded, int64_t unix_s) {
  using Aof = DataRecord::Aof;
  const std::scoped_lock lock(mutex_);
  // A holder that has ended during the load may have changed the files.
  if (!record_file_.is_taken()) record_file_.TryLock();
  is_running_ = true;
  found_rdb_ = found.rdb.id;
  has_written_aof_ = appends_ = loaded.continues_aof;
  if (loaded.aof || found.IsAofInRdb()) read_aof_ = loaded.aof ? IdentifyAof().digest : found.aof;
  record_.aof_base = IdentifyAof().base_id;
  record_.runs = found.record.runs;
  record_.runs.push_back({.started_s = unix_s});
  if (loaded.rdb || !found.rdb.exists() || (loaded.aof && found.IsRdbInAof())) record_.rdbs = {found.rdb};
  if (loaded.aof && loaded.rdb) {
    record_.outdated_aof = read_aof_;
  } else if (loaded.continues_aof) {
    record_.aof = Aof::kCurrent;
  } else if (loaded.aof || found.IsRdbInAof()) {
    record_.aof = Aof::kLeft;
  } else {
    record_.outdated_aof = read_aof_;
  }
  WriteRecord();
}

void DataFiles::EndRun() {
  const std::scoped_lock lock(mutex_);
  if (!is_running_ || !IsAtHome()) return;
  record_.runs.back().has_stopped = true;
  record_.stopped_aof = IdentifyAof().digest;
  record_.stopped_rdb = PresentRdb().id;
  WriteRecord();
}

void DataFiles::DirectoryReplaced() {
  const std::scoped_lock lock(mutex_);
  for (LockedFile* file : {&record_file_, &aof_lock_}) {
    if (!file->is_held() || !IsAtHome()) continue;
    file->Release();
    file->TryLock();
  }
  has_written_aof_ = false;
  record_.aof = DataRecord::Aof::kUnknown;
  WriteRecord();
}

bool DataFiles::IsAtHome() const {
  std::error_code error;
  return std::filesystem::current_path(error) == working_directory_;
}

void DataFiles::WriteRecord() {
  if (!is_running_ || !record_file_.is_held()) return;
  // Every file system can store such a time, and no later copy gets it by chance.
  const int64_t modified_s = (std::time(nullptr) / 2 - 1) * 2;
  record_.self = {.inode = record_file_.inode(), .modified_ns = modified_s * kNsPerSecond};
  record_file_.Write(record_.Format(), modified_s);
}

// ---- the RDB file

const RdbFile& DataFiles::PresentRdb() {
  if (StampOf(rdb_path_) != present_rdb_.stamp) present_rdb_ = IdentifyRdb(rdb_path_);
  return present_rdb_;
}

bool DataFiles::IsOwn(const RdbFile& rdb) const {
  const bool was_sent = rdb.exists() && rdb.id == record_.sent_rdb;
  return was_sent || std::ranges::count(record_.rdbs, rdb.id, &RdbFile::id) != 0;
}

std::optional<DataFiles::State> DataFiles::Look(bool waits) {
  const auto lock = waits ? std::unique_lock(mutex_) : std::unique_lock(mutex_, std::try_to_lock);
  if (!lock.owns_lock()) return std::nullopt;
  const RdbFile& rdb = PresentRdb();
  return State{.has_lock = record_file_.is_held(),
               .is_lock_taken = record_file_.is_taken(),
               .rdb_id = rdb.id,
               .is_own_rdb = IsOwn(rdb)};
}

void DataFiles::BeginSnapshot(bool replaces_aof) {
  const std::scoped_lock lock(mutex_);
  snapshot_replaces_aof_ = replaces_aof;
}

void DataFiles::NoteSentSnapshot(std::string id) {
  const std::scoped_lock lock(mutex_);
  if (PresentRdb().exists() && present_rdb_.id == record_.sent_rdb) record_.rdbs = {present_rdb_};
  record_.sent_rdb = std::move(id);
  WriteRecord();
}

void DataFiles::KeepUnreadRdb() {
  if (!PresentRdb().exists() || IsOwn(present_rdb_)) return;
  // Two servers in one directory replace each other's file again and again, so that needs a fixed name.
  const bool was_found = present_rdb_.id == found_rdb_;
  const std::string kept = was_found ? NameForUnloaded(dbfilename_) : dbfilename_ + ".replaced";
  std::error_code error;
  // Without room for the next save, the server would refuse writes.
  const bool has_room = std::filesystem::space(".", error).available >= std::filesystem::file_size(rdb_path_, error);
  const persistence::Status status =
      has_room ? CopyRdb(dbfilename_, kept) : persistence::Status::FromErrno(ENOSPC, "keep it as", kept);
  if (!status.ok()) return log::Warning("A save replaces {}, which was not loaded: {}", dbfilename_, status.text());
  log::Warning(
      "A save replaces {0}, which was not loaded. That file is kept as {1}. To load it, stop the server, rename it to "
      "{0}, and move {2} away if it exists",
      dbfilename_, kept, aof_.append_directory);
}

persistence::Status DataFiles::ReplaceRdb(const std::string& from) {
  KeepUnreadRdb();
  record_file_.TryLock();
  const RdbFile next = IdentifyRdb(from);
  record_.rdbs.push_back(next);
  WriteRecord();  // a crash may leave either file
  persistence::Status status = PosixFileSystem::Rename(from, dbfilename_);
  record_.rdbs.pop_back();
  if (status.ok()) record_.rdbs = {next};
  if (status.ok() && snapshot_replaces_aof_) {
    record_.outdated_aof = has_written_aof_ ? IdentifyAof().digest : read_aof_;
    record_.aof = DataRecord::Aof::kUnknown;
  }
  WriteRecord();
  return status;
}

// ---- the AOF

DataFiles::AofFiles DataFiles::IdentifyAof() {
  const auto plan = persistence::PlanRecovery(*this, {.aof = aof_, .append_only = true});
  if (!plan.ok()) return {.digest = "unreadable", .base_id = {}};
  if (plan->files.empty()) return {};
  // The ends of a file identify an incremental file too.
  uint64_t digest = 0;
  for (const persistence::RecoveryFile& file : plan->files)
    digest = persistence::Crc64(digest, fmt::format("{} {}", file.path, IdentifyRdb(file.path).id));
  return {.digest = fmt::format("{:016x}", digest),
          .base_id = IdentifyRdb(plan->files.front().path).id,
          .changed_ns = ChangeTimeNs(plan->files.back().path)};
}

bool DataFiles::ChangeAofLock(AofLock change) {
  const std::scoped_lock lock(mutex_);
  if (!IsAtHome()) return true;
  const bool was_held = aof_lock_.is_held();
  if (change == AofLock::kTest || change == AofLock::kTake) aof_lock_.TryLock();
  if (change == AofLock::kTake && !was_held && aof_lock_.is_held()) aof_lock_.Write(dbfilename_ + "\n");
  if (change == AofLock::kRelease || (change == AofLock::kTest && !was_held)) aof_lock_.Release();
  return !aof_lock_.is_taken();
}

void DataFiles::SetAppendOnly(bool on) {
  const std::scoped_lock lock(mutex_);
  appends_ = on;
  if (on || record_.aof != DataRecord::Aof::kCurrent) return;
  record_.aof = DataRecord::Aof::kLeft;
  WriteRecord();
}

void DataFiles::NoteClosedAof() {
  const std::scoped_lock lock(mutex_);
  if (!has_written_aof_ || !IsAtHome()) return;
  has_written_aof_ = false;
  const AofFiles aof = IdentifyAof();
  read_aof_ = aof.base_id == record_.aof_base ? aof.digest : std::string();
}

void DataFiles::ForgetAof() {
  const std::scoped_lock lock(mutex_);
  has_written_aof_ = false;
  read_aof_.clear();
  record_.aof = DataRecord::Aof::kUnknown;
  WriteRecord();
}

void DataFiles::KeepUnreadAof() {
  const std::scoped_lock lock(mutex_);
  const std::string digest = has_written_aof_ || !IsAtHome() ? std::string() : IdentifyAof().digest;
  if (digest.empty() || digest == read_aof_) return;
  read_aof_ = digest;  // a rewrite that fails must not make another copy
  const std::string kept = NameForUnloaded(aof_.append_directory == "." ? "appendonlydir" : aof_.append_directory);
  if (const persistence::Status status = CopyAof(aof_, kept); !status.ok())
    return log::Warning("A new AOF replaces one that was not loaded, and that cannot be kept: {}", status.text());
  log::Warning(
      "A new AOF replaces one that was not loaded. That one is kept in {}. To load it, stop the server, put that "
      "directory in the place of {}, and start with appendonly yes",
      kept, aof_.append_directory);
}

persistence::Status DataFiles::Rename(const std::string& from, const std::string& to) {
  const bool is_rdb = to == dbfilename_ && MakerOfTemporaryImage(from) != 0;
  const bool is_base = from == aof_.UnfinishedBase();
  if (!(is_rdb || is_base || to == aof_.Manifest()) || !IsAtHome()) return PosixFileSystem::Rename(from, to);
  const std::scoped_lock lock(mutex_);
  if (is_rdb) return ReplaceRdb(from);
  persistence::Status status = PosixFileSystem::Rename(from, to);
  if (!status.ok() || !std::exchange(has_new_base_, is_base) || is_base) return status;
  has_written_aof_ = true;
  snapshot_replaces_aof_ = false;
  record_.aof = appends_ ? DataRecord::Aof::kCurrent : DataRecord::Aof::kUnknown;
  record_.aof_base = IdentifyAof().base_id;
  record_.outdated_aof.clear();
  WriteRecord();
  return status;
}

}  // namespace tessera
