#include "server/durability/data_files.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <ctime>
#include <filesystem>
#include <utility>

#include "persistence/aof/crash_log_files.h"
#include "persistence/aof/recovery.h"
#include "persistence/crc64.h"
#include "persistence/files/posix_file_system.h"
#include "persistence/rdb/rdb_id.h"
#include "server/durability/append_only_file.h"
#include "server/durability/aside_files.h"
#include "server/durability/files_end.h"
#include "server/durability/left_files.h"
#include "server/durability/node_file_names.h"
#include "server/durability/old_takeover.h"
#include "server/records/log.h"

namespace tessera {
namespace {

constexpr int64_t kNsPerSecond = 1'000'000'000;
constexpr int64_t kRdbReserveBytes = 16 << 10;
constexpr const char* kLaterSave = "another server has saved later data there";

int64_t Nanoseconds(const timespec& time) { return (time.tv_sec * kNsPerSecond) + time.tv_nsec; }

DataFile IdentifyRdb(const std::string& path) {
  DataFile rdb = StatDataFile(path);
  if (rdb.stamp == FileStamp()) return {};
  const auto file = persistence::PosixFileSystem().Open(path, persistence::OpenMode::kRead);
  rdb.id = file.ok() ? persistence::ReadRdbId(**file) : "unreadable";
  return rdb;
}

// See DataFile::WasWrittenSince. Not every volume can do this.
void ReserveBeyondEnd(persistence::FileSystem& volume, const std::string& path) {
  const auto file = volume.Open(path, persistence::OpenMode::kOverwrite);
  const auto size = file.ok() ? (*file)->Size() : file.status();
  if (size.ok()) static_cast<void>((*file)->Reserve(*size + kRdbReserveBytes));
}

// Without room for the next save and the next rewrite, the server would refuse writes.
persistence::Status CheckRoomToKeep(uint64_t bytes, const std::string& name) {
  std::error_code error;
  if (std::filesystem::space(".", error).available / 2 >= bytes) return {};
  return persistence::Status::FromErrno(ENOSPC, "keep it as", name);
}

// The two servers of one directory may replace each other's files again and again, so those get a fixed name.
std::string NameForKept(const std::string& name, bool was_found) {
  return was_found ? NameForUnloaded(name) : name + ".replaced";
}

}  // namespace

DataFile StatDataFile(const std::string& path) {
  struct stat file = {};
  if (stat(path.c_str(), &file) != 0) return {};
  const int64_t beyond_end = (file.st_blocks * S_BLKSIZE) - file.st_size;
  return {.id = {},
          .stamp = {.inode = file.st_ino, .modified_ns = Nanoseconds(file.st_mtim)},
          .changed_ns = Nanoseconds(file.st_ctim),
          .reserved_bytes = beyond_end < kRdbReserveBytes ? 0 : beyond_end};
}

// ---- start and stop

Error DataFiles::Prepare(config::Config& config) {
  RemoveLeftImages(*this, ".");
  if (Error error = ChooseNodeFileNames(config, record_file_, aof_lock_)) return error;
  std::error_code error;
  may_have_crash_log_ = !config.states_persistence;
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
  const FileStamp stamp = StatDataFile(record_file_.path()).stamp;
  if (stamp != FileStamp()) record_file_.TryLock();
  FoundFiles found;
  found.record = DataRecord::Parse(record_file_.Read());
  found.is_copy = stamp == FileStamp() || stamp != found.record.self;
  found.rdb = PresentRdb();
  const AofFiles aof = IdentifyAof();
  found.aof = aof.digest;
  found.aof_changed_ns = aof.changed_ns;
  if (!found.IsSame(aof.base, found.record.aof_base)) {
    found.record.aof = DataRecord::Aof::kUnknown;
    found.record.outdated_aof.clear();
  }
  const std::vector<uint64_t> log = persistence::ListCrashLog(*this, rdb_path_);
  const bool has_later_log =
      !log.empty() && StatDataFile(persistence::CrashLogPath(rdb_path_, log.back())).changed_ns > aof.changed_ns;
  if (found.record.aof == DataRecord::Aof::kCopy && has_later_log && found.IsRdbKnown())
    found.record.outdated_aof = aof.digest;
  return found;
}

void DataFiles::BeginRun(const FoundFiles& found, Loaded loaded, int64_t unix_s) {
  using Aof = DataRecord::Aof;
  const std::scoped_lock lock(mutex_);
  // A holder that has ended during the load may have changed the files.
  if (!record_file_.is_taken()) record_file_.TryLock();
  is_running_ = true;
  found_rdb_ = found.rdb.id;
  found_aof_ = found.aof;
  // An operator may have turned appendonly off to return to this snapshot.
  has_overruled_rdb_ = loaded.overrules_rdb && found.aof_changed_ns >= found.rdb.changed_ns;
  has_written_aof_ = appends_ = loaded.continues_aof;
  if (loaded.aof || found.IsAofInRdb()) read_aof_ = loaded.aof ? IdentifyAof().digest : found.aof;
  record_.aof_base = IdentifyAof().base;
  record_.runs = found.record.runs;
  record_.runs.push_back({.started_s = unix_s});
  if (loaded.rdb || !found.rdb.exists() || (loaded.aof && found.IsRdbDispensable())) record_.rdbs = {found.rdb};
  if (loaded.aof && loaded.rdb) {
    record_.outdated_aof = read_aof_;
  } else if (loaded.continues_aof) {
    record_.aof = Aof::kCurrent;
  } else if (loaded.aof || found.IsRdbInAof()) {
    record_.aof = Aof::kLeft;
  } else {
    record_.outdated_aof = read_aof_;
    if (found.record.aof == Aof::kCopy) record_.aof = Aof::kCopy;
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

const DataFile& DataFiles::PresentRdb() {
  DataFile now = StatDataFile(rdb_path_);
  now.id = present_rdb_.id;
  present_rdb_ = now.stamp == present_rdb_.stamp ? now : IdentifyRdb(rdb_path_);
  return present_rdb_;
}

bool DataFiles::IsOwn(const DataFile& rdb) const {
  const bool was_sent = rdb.exists() && rdb.id == record_.sent_rdb;
  return was_sent || std::ranges::contains(record_.rdbs, rdb.id, &DataFile::id);
}

std::optional<DataFiles::State> DataFiles::Look(bool waits) {
  const auto lock = waits ? std::unique_lock(mutex_) : std::unique_lock(mutex_, std::try_to_lock);
  if (!lock.owns_lock()) return std::nullopt;
  const DataFile& rdb = PresentRdb();
  const bool is_unwritten = record_.rdbs.size() == 1 && !rdb.WasWrittenSince(record_.rdbs.front());
  if (IsOwn(rdb) && (is_unwritten || rdb.id == record_.sent_rdb) && record_.rdbs != std::vector{rdb}) {
    record_.rdbs = {rdb};
    WriteRecord();
  }
  return State{.has_lock = record_file_.is_held(),
               .is_lock_taken = record_file_.is_taken(),
               .rdb_id = rdb.id,
               .is_own_rdb = IsOwn(rdb)};
}

void DataFiles::BeginSnapshot(bool replaces_aof, bool is_received) {
  const std::scoped_lock lock(mutex_);
  snapshot_replaces_aof_ = replaces_aof;
  is_snapshot_received_ = is_received;
}

void DataFiles::NoteSentSnapshot(std::string id) {
  const std::scoped_lock lock(mutex_);
  if (PresentRdb().exists() && present_rdb_.id == record_.sent_rdb) record_.rdbs = {present_rdb_};
  record_.sent_rdb = std::move(id);
  WriteRecord();
}

// A received snapshot gets its name after its load and its sync. A primary in the same directory may save meanwhile.
bool DataFiles::HasLaterRdbThan(const std::string& snapshot) {
  return is_snapshot_received_ && PresentRdb().exists() && !IsOwn(present_rdb_) && IsLater(dbfilename_, snapshot);
}

bool DataFiles::IsLater(const std::string& rdb, const std::string& other_rdb) {
  const auto end_of = [this](const std::string& path) {
    const auto file = volume_.Open(path, persistence::OpenMode::kRead);
    return file.ok() ? EndOfRdb(**file) : std::nullopt;
  };
  const std::optional<FilesEnd> end = end_of(rdb), other_end = end_of(other_rdb);
  const bool has_same_history = end && other_end && end->replication_id == other_end->replication_id;
  return has_same_history && end->offset > other_end->offset;
}

// That primary's save may also end after the last look, because both syncs often return together. Only an exchange
// shows which file has been replaced.
persistence::Status DataFiles::GiveRdbItsName(const std::string& from) {
  if (!is_snapshot_received_) return volume_.Rename(from, dbfilename_);
  if (renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, dbfilename_.c_str(), RENAME_NOREPLACE) == 0) return {};
  std::error_code error;
  const bool may_exchange = std::filesystem::is_regular_file(rdb_path_, error);
  if (!may_exchange || !volume_.Exchange(from, dbfilename_).ok()) return volume_.Rename(from, dbfilename_);
  const bool has_replaced_later_save = IdentifyRdb(from).id != present_rdb_.id && IsLater(from, dbfilename_);
  if (!has_replaced_later_save) {
    static_cast<void>(volume_.Remove(from));
    return {};
  }
  const persistence::Status status = volume_.Rename(from, dbfilename_);
  return status.ok() ? persistence::Status::Invalid(kLaterSave) : status;
}

void DataFiles::KeepUnreadRdb() {
  if (!PresentRdb().exists() || (IsOwn(present_rdb_) && !has_overruled_rdb_)) return;
  // Without a record, every start would find an unknown file.
  const bool was_found = present_rdb_.id == found_rdb_ && !has_overruled_rdb_ && record_file_.is_held();
  const std::string kept = NameForKept(dbfilename_, was_found);
  std::error_code error;
  persistence::Status status = CheckRoomToKeep(std::filesystem::file_size(rdb_path_, error), kept);
  if (status.ok()) status = CopyRdb(dbfilename_, kept);
  if (!status.ok()) return log::Warning("A save replaces {}, which was not loaded: {}", dbfilename_, status.text());
  log::Warning(
      "A save replaces {0}, which was not loaded. That file is kept as {1}. To load it, stop the server, rename it to "
      "{0}, and move {2} away if it exists",
      dbfilename_, kept, aof_.append_directory);
}

persistence::Status DataFiles::ReplaceRdb(const std::string& from) {
  record_file_.TryLock();
  if (!HasLaterRdbThan(from)) KeepUnreadRdb();  // a copy takes time
  if (HasLaterRdbThan(from)) return persistence::Status::Invalid(kLaterSave);
  if (may_have_crash_log_) ReserveBeyondEnd(volume_, from);
  const DataFile next = IdentifyRdb(from);
  record_.rdbs.push_back(next);
  WriteRecord();  // a crash may leave either file
  persistence::Status status = GiveRdbItsName(from);
  record_.rdbs.pop_back();
  if (status.ok()) {
    // The new name has changed the file's times, and on some volumes also its inode.
    record_.rdbs = {PresentRdb().id == next.id ? present_rdb_ : next};
    record_.replica_rdb = has_yielded_as_replica_ ? next.id : std::string();
    has_overruled_rdb_ = false;
  }
  if (status.ok() && snapshot_replaces_aof_) {
    record_.outdated_aof = has_written_aof_ ? IdentifyAof().digest : read_aof_;
    if (record_.aof != DataRecord::Aof::kCopy) record_.aof = DataRecord::Aof::kUnknown;
  }
  WriteRecord();
  return status;
}

// ---- the AOF

DataFiles::AofFiles DataFiles::IdentifyAof() {
  AofFiles aof;
  // A new manifest has its base before it has its incremental file.
  bool is_single_file = false;
  if (const auto manifest = persistence::ReadAofManifest(*this, aof_, &is_single_file); manifest.ok() && manifest->base)
    aof.base = IdentifyRdb(aof_.Part(manifest->base->name));
  const auto plan = persistence::PlanRecovery(*this, {.aof = aof_, .append_only = true});
  if (!plan.ok()) aof.digest = "unreadable";
  if (!plan.ok() || plan->files.empty()) return aof;
  // The ends of a file identify an incremental file too.
  uint64_t digest = 0;
  for (const persistence::RecoveryFile& file : plan->files)
    digest = persistence::Crc64(digest, fmt::format("{} {}", file.path, IdentifyRdb(file.path).id));
  aof.digest = fmt::format("{:016x}", digest);
  aof.bytes = plan->bytes;
  aof.changed_ns = StatDataFile(plan->files.back().path).changed_ns;
  return aof;
}

bool DataFiles::ChangeAofLock(AofLock change) {
  const std::scoped_lock lock(mutex_);
  if (!IsAtHome()) return true;
  const bool was_held = aof_lock_.is_held();
  if (change == AofLock::kTest || change == AofLock::kTake) aof_lock_.TryLock();
  const std::string holder = dbfilename_ + "\n";
  if (change == AofLock::kTake && aof_lock_.is_held() && aof_lock_.Read() != holder) aof_lock_.Write(holder);
  if (change == AofLock::kRelease || (change == AofLock::kTest && !was_held)) aof_lock_.Release();
  return !aof_lock_.is_taken();
}

void DataFiles::SetAppendOnly(bool on) {
  const std::scoped_lock lock(mutex_);
  appends_ = on;
  has_yielded_as_replica_ &= on;
}

void DataFiles::NoteClosedAof() {
  const std::scoped_lock lock(mutex_);
  if (!has_written_aof_ || !IsAtHome()) return;
  has_written_aof_ = false;
  const AofFiles aof = IdentifyAof();
  read_aof_ = aof.base.id == record_.aof_base.id ? aof.digest : std::string();
  if (record_.aof == DataRecord::Aof::kCurrent) record_.aof = DataRecord::Aof::kLeft;
  WriteRecord();
}

void DataFiles::ForgetAof(bool as_replica) {
  const std::scoped_lock lock(mutex_);
  has_yielded_as_replica_ = as_replica;
  has_written_aof_ = false;
  read_aof_.clear();
  record_.aof = DataRecord::Aof::kUnknown;
  WriteRecord();
}

bool DataFiles::HasAofGrownSinceStart() {
  const std::scoped_lock lock(mutex_);
  if (!IsAtHome()) return false;
  const AofFiles aof = IdentifyAof();
  return aof.base.id == record_.aof_base.id && aof.digest != found_aof_ && !has_written_aof_;
}

void DataFiles::KeepUnreadAof() {
  const std::scoped_lock lock(mutex_);
  if (has_written_aof_ || !IsAtHome()) return;
  const AofFiles aof = IdentifyAof();
  const bool is_own_copy = record_.aof == DataRecord::Aof::kCopy && aof.base.id == record_.aof_base.id;
  if (aof.digest.empty() || aof.digest == read_aof_ || is_own_copy) return;
  read_aof_ = aof.digest;  // a rewrite that fails must not make another copy
  const std::string kept = NameForKept(aof_.append_directory == "." ? "appendonlydir" : aof_.append_directory,
                                       aof.digest == found_aof_ && record_file_.is_held());
  std::error_code error;
  std::filesystem::remove_all(kept, error);
  persistence::Status status = CheckRoomToKeep(aof.bytes, kept);
  if (status.ok()) status = CopyAof(aof_, kept);
  if (!status.ok())
    return log::Warning("A new AOF replaces one that was not loaded, and that cannot be kept: {}", status.text());
  log::Warning(
      "A new AOF replaces one that was not loaded. That one is kept in {}. To load it, stop the server, put that "
      "directory in the place of {}, and start with appendonly yes",
      kept, aof_.append_directory);
}

persistence::Status DataFiles::Rename(const std::string& from, const std::string& to) {
  const bool is_rdb = to == dbfilename_ && MakerOfTemporaryImage(from) != 0;
  const bool is_base = from == aof_.UnfinishedBase();
  if (!(is_rdb || is_base || to == aof_.Manifest()) || !IsAtHome()) return volume_.Rename(from, to);
  const std::scoped_lock lock(mutex_);
  if (is_rdb) return ReplaceRdb(from);
  persistence::Status status = volume_.Rename(from, to);
  if (!status.ok() || !std::exchange(has_new_base_, is_base) || is_base) return status;
  has_written_aof_ = true;
  snapshot_replaces_aof_ = has_yielded_as_replica_ = false;
  record_.aof = appends_ ? DataRecord::Aof::kCurrent : DataRecord::Aof::kCopy;
  record_.aof_base = IdentifyAof().base;
  record_.outdated_aof.clear();
  WriteRecord();
  return status;
}

}  // namespace tessera
