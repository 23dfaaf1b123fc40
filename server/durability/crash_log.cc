#include "server/durability/crash_log.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>

#include "protocol/request_writer.h"
#include "server/base/thread.h"
#include "server/memory/memory_meter.h"
#include "server/memory/tiering/volume.h"
#include "server/records/log.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

constexpr int64_t kCrashLogLookMs = 1000;
constexpr uint64_t kCrashLogRoomMin = 4 << 20;
constexpr std::string_view kCrashLogLacksRoom = "dir would not have room for two snapshots";
constexpr std::string_view kCrashLogBehind = "the disk is slow, so replies do not wait for it";

}  // namespace

CrashLog::CrashLog(EventLoop& loop, DiskThread& disk, Standby& standby, DataFiles& files, Services& services,
                   ReplicationStream& stream)
    : loop_(loop),
      disk_(disk),
      standby_(standby),
      files_(files),
      services_(services),
      config_(services.config),
      stream_(stream),
      positions_([this](std::string_view line) { feed_->Add(line); }, stream, services.server_state,
                 [] { return true; }) {}

// ---- start

void CrashLog::Start(const persistence::CrashLogPlan& loaded) {
  is_in_memory_ = tiering::IsVolumeInMemory(".");
  if (files_.Look(/*waits=*/true)->has_lock) {
    has_files_ = !loaded.files.empty();
    logged_ = loaded.bytes;
    persistence::TrimCrashLog(files_, files_.rdb_path(), loaded.first, has_files_ ? loaded.last() : 0);
  }
  if (!config_.states_persistence) {
    thread_ = std::make_unique<DiskThread>(loop_);
    feed_.emplace(standby_, *thread_, files_);
  }
  OnMeasured(*Measure(files_, 0, /*waits=*/true));
}

void CrashLog::ContinueLoaded(const persistence::CrashLogPlan& loaded, const std::string& rdb_id,
                              int64_t expired_at_ms) {
  if (!Attach()) return;
  if (loaded.files.empty()) return AddSnapshot(rdb_id, expired_at_ms);
  snapshots_.push_back({.id = rdb_id, .file = loaded.first, .logged = 0});
  file_ = loaded.last();
  BeginFile(persistence::AofFollowsLine(loaded.files.back().bytes));
}

// ---- snapshots

void CrashLog::BeginSave(const std::string& id) {
  if (is_attached_ || Attach()) AddSnapshot(id, 0);
}

void CrashLog::BeginSend(const std::string& id) {
  if (is_attached_) AddSnapshot(id, 0);
}

void CrashLog::AddSnapshot(const std::string& id, int64_t expired_at_ms) {
  BeginFile(persistence::CrashLogSnapshotLine(id, expired_at_ms));
  snapshots_.push_back({.id = id, .file = file_, .logged = logged_});
}

void CrashLog::OnSaved(const std::string& id) {
  if (!files_.IsHome(config_)) return;
  awaits_regular_save_ = false;
  const auto saved = std::ranges::find(snapshots_, id, &Snapshot::id);
  if (saved == snapshots_.end()) {
    if (is_attached_) Pause("the last snapshot cannot be continued");
    return Discard();
  }
  snapshots_.erase(snapshots_.begin(), saved);
  removed_ = snapshots_.front().logged;
  volume_.files.rdb_id = id;
  volume_.files.is_own_rdb = true;
  ++changes_of_files_;
  disk_.Run(
      [&files = files_, first = snapshots_.front().file] {
        persistence::TrimCrashLog(files, files.rdb_path(), first, UINT64_MAX);
      },
      {});
}

void CrashLog::OnSaveFailed(const persistence::Status& why, bool is_own) {
  Pause("its snapshot could not be saved", /*unless_loadable=*/true);
  // The free space of a volume does not show a quota.
  if (!is_own && (why.code() == ENOSPC || why.code() == EDQUOT)) GiveUpRoom();
}

void CrashLog::GiveUpRoom() {
  if (!has_files_) return;
  Pause(kCrashLogLacksRoom);
  Discard();
}

bool CrashLog::WantsSnapshot() const {
  // A replay of this much takes a few seconds. A snapshot costs little beside logging twice its size.
  constexpr uint64_t kLongLogBytes = 256 << 20;
  constexpr uint64_t kRoomPerLog = 8;  // other servers may need the volume for their snapshots
  constexpr size_t kFilesMax = 16;     // each snapshot that is sent begins one
  if (!feed_ || awaits_aof_ || !ReasonForOff().empty() || !volume_.files.is_own_rdb || awaits_regular_save_)
    return false;
  if (loop_.now().mono_ms() < paused_ms_ + retry_after_ms_) return false;
  // A snapshot also frees the room that the log itself has taken.
  const uint64_t bytes = logged_ - removed_;
  if (!is_attached_) return volume_.files.has_lock && !feed_->is_writing() && Room() + bytes >= 2 * kCrashLogRoomMin;
  const bool is_long = bytes > std::max(std::min(kLongLogBytes, Room() / kRoomPerLog), 2 * SnapshotBytes());
  return !IsLoadable() || is_long || bytes > Room() || snapshots_.size() > kFilesMax;
}

// ---- writing

bool CrashLog::Attach() {
  if (!feed_ || !ReasonForOff().empty() || !Obstacle().empty() || feed_->is_writing()) return false;
  is_attached_ = has_files_ = true;
  file_ = std::max(file_, volume_.last_file);
  pause_reason_.clear();
  stream_.AddSinkQuietly(*this);
  return true;
}

void CrashLog::BeginFile(std::string head) {
  feed_->BeginFile(persistence::CrashLogPath(files_.rdb_path(), ++file_), std::move(head));
  // Each file is loaded starting in database 0. On a replica, the position has its own SELECT.
  if (!stream_.following() && stream_.selected_db() > 0)
    feed_->Add(protocol::EncodeCommand({"SELECT", std::to_string(stream_.selected_db())}));
  positions_.OnNewHistory();
}

void CrashLog::Detach() {
  if (!std::exchange(is_attached_, false)) return;
  stream_.RemoveSink(*this);
  feed_->Close();
  snapshots_.clear();
  ++changes_of_files_;
}

void CrashLog::Pause(std::string_view reason, bool unless_loadable) {
  // Each attempt to resume costs a snapshot, on a disk that may be too slow already.
  constexpr int64_t kRetryMsMin = 100, kRetryMsMax = 60'000, kRetryGrowth = 4;
  const int64_t now_ms = loop_.now().mono_ms();
  const bool is_repeated = now_ms - std::exchange(paused_ms_, now_ms) < 2 * kRetryMsMax;
  retry_after_ms_ = is_repeated ? std::clamp(retry_after_ms_ * kRetryGrowth, kRetryMsMin, kRetryMsMax) : 0;
  if (!is_attached_ || (unless_loadable && IsLoadable())) return;
  pause_reason_ = reason;
  ++pauses_;
  Detach();
}

void CrashLog::Discard() {
  Detach();
  removed_ = logged_;
  has_files_ = false;
  ++changes_of_files_;
  // A later save may have begun new files by the time that this runs.
  const auto remove = [&files = files_, first_kept = feed_ ? std::max(file_, volume_.last_file) + 1 : UINT64_MAX] {
    if (files.Look(/*waits=*/true)->has_lock)
      persistence::TrimCrashLog(files, files.rdb_path(), first_kept, UINT64_MAX);
  };
  disk_.Run(remove, {});
}

void CrashLog::YieldToSave() {
  constexpr int64_t kLongWriteUs = 1'000'000;
  if (is_attached_ && feed_->writing_us() > kLongWriteUs) Pause("the disk is too slow for it and a save");
}

void CrashLog::MakeRoomFor(size_t bytes) {
  constexpr uint64_t kAlwaysBytes = 1 << 20, kCopies = 4, kBehindBytesMax = 64 << 20;
  if (!is_attached_ || bytes <= kAlwaysBytes) return;
  const uint64_t used = std::min<uint64_t>(services_.memory.Estimate(), config_.memory_limit);
  if (config_.memory_limit != 0 && bytes > (config_.memory_limit - used) / kCopies)
    return Pause("its buffer would need too much memory");
  if (feed_->is_writing() && feed_->buffered() > kBehindBytesMax) Pause("the disk cannot keep up");
}

bool CrashLog::HasRoomInMemory(size_t bytes) {
  logged_ += bytes;
  if (feed_->buffered() + bytes <= feed_->capacity()) [[likely]]
    return true;
  MakeRoomFor(feed_->buffered() + bytes);
  return is_attached_;
}

void CrashLog::OnStream(std::string_view bytes, int64_t offset) {
  if (!HasRoomInMemory(bytes.size())) return;
  positions_.BeforeStreamCommands(bytes, offset);
  feed_->Add(bytes);
}

void CrashLog::OnLocal(std::string_view bytes) {
  if (!HasRoomInMemory(bytes.size())) return;
  positions_.BeforeLocalCommands();
  feed_->Add(bytes);
  positions_.AfterLocalCommands();
}

void CrashLog::WriteAttached(AofFeed::Caller caller) {
  if (logged_ > logged_max_) [[unlikely]]
    return Pause(kCrashLogLacksRoom);
  if (positions_.TakeChecksumRequest()) feed_->WantChecksum();
  feed_->Write(caller);
  if (feed_->is_behind() && !std::exchange(was_behind_, true)) [[unlikely]]
    ++pauses_;
  if (!feed_->failure().ok()) [[unlikely]]
    Pause(std::string(feed_->failure().text()));
}

// ---- the volume

std::optional<CrashLog::Volume> CrashLog::Measure(DataFiles& files, uint64_t open_file, bool waits) {
  std::optional<DataFiles::State> state = files.Look(waits);
  if (!state) return std::nullopt;
  const std::string directory = persistence::DirectoryOf(files.rdb_path());
  std::error_code error;
  const uint64_t available = std::filesystem::space(directory, error).available;
  Volume volume = {.files = std::move(*state), .free_bytes = error ? 0 : available};
  volume.files.has_lock = volume.files.has_lock && access(directory.c_str(), W_OK) == 0;
  if (open_file != 0) {
    volume.is_file_missing = !files.FileSize(persistence::CrashLogPath(files.rdb_path(), open_file)).ok();
  } else if (const std::vector<uint64_t> numbers = ListCrashLog(files, files.rdb_path()); !numbers.empty()) {
    volume.last_file = numbers.back();
  }
  return volume;
}

void CrashLog::MeasureSoon() {
  const int64_t now_ms = loop_.now().mono_ms();
  const bool is_idle = is_attached_ && logged_ == logged_when_measured_;
  if (is_measuring_ || ((is_idle || !pause_reason_.empty()) && now_ms - measured_ms_ < kCrashLogLookMs)) return;
  is_measuring_ = true;
  measured_ms_ = now_ms;
  logged_when_measured_ = logged_;
  const uint64_t open_file = is_attached_ && !feed_->is_writing() && feed_->buffered() == 0 ? file_ : 0;
  const auto volume = std::make_shared<std::optional<Volume>>();
  thread_->Run([volume, &files = files_, open_file] { *volume = Measure(files, open_file, /*waits=*/false); },
               [this, volume, changes = changes_of_files_] {
                 is_measuring_ = false;
                 if (*volume && changes == changes_of_files_) OnMeasured(std::move(**volume));
               });
}

void CrashLog::OnMeasured(Volume volume) {
  volume_ = std::move(volume);
  logged_max_ = logged_ + (Room() / 2);  // other servers may be writing to the volume too
  if (volume_.is_file_missing) Pause("its file was deleted");
  if (is_attached_ && !Obstacle().empty()) Pause(Obstacle());
  // Snapshots and AOFs need the room. A short log hardly hinders them, and may have the only copy of its writes.
  constexpr uint64_t kShortLogBytes = 1 << 20;
  if (volume_.free_bytes < 2 * SnapshotBytes() && logged_ - removed_ > kShortLogBytes) GiveUpRoom();
}

uint64_t CrashLog::SnapshotBytes() const {
  constexpr uint64_t kCompressionRatio = 4;
  const store::Keyspace& keyspace = services_.keyspace;
  return (keyspace.memory().total() + keyspace.bytes_on_disk()) * (config_.value_compression ? kCompressionRatio : 1);
}

uint64_t CrashLog::Room() const { return volume_.free_bytes - std::min(volume_.free_bytes, 2 * SnapshotBytes()); }

// ---- the state

std::string_view CrashLog::ReasonForOff() const {
  if (config_.states_persistence && !(is_attached_ && awaits_aof_)) return "appendonly or save is set";
  if (config::EvictsAnyKey(config_.maxmemory_policy)) return "maxmemory-policy makes this server a cache";
  if (!config_.preload_file.empty()) return "preload-file is set";
  if (is_in_memory_) return "dir is in memory";
  return {};
}

// Why no file can be written now.
std::string_view CrashLog::Obstacle() const {
  if (!files_.IsHome(config_)) return "dir or dbfilename has changed since the start";
  if (volume_.files.is_lock_taken) return "another server has used the same dir and dbfilename since the last save";
  if (!volume_.files.has_lock) return "dir is not writable";
  return Room() < kCrashLogRoomMin ? kCrashLogLacksRoom : std::string_view();
}

bool CrashLog::IsLoadable() const { return std::ranges::contains(snapshots_, volume_.files.rdb_id, &Snapshot::id); }

CrashLog::Figures CrashLog::figures() const {
  Figures figures = {.crash_log_reason = std::string(ReasonForOff()),
                     .crash_log_bytes = logged_ - removed_,
                     .crash_log_pauses = pauses_};
  if (!figures.crash_log_reason.empty() || !feed_) return figures;
  if (!Obstacle().empty()) {
    if (volume_.files.has_lock) figures.crash_log_status = "paused";
    figures.crash_log_reason = Obstacle();
    return figures;
  }
  if (!IsLoadable() && !volume_.files.is_own_rdb) {
    figures.crash_log_reason = "the RDB file was replaced or deleted, so it waits for the next save";
  } else if (!IsLoadable()) {
    figures.crash_log_reason = pause_reason_.empty() ? "it waits for a snapshot" : pause_reason_;
  } else if (feed_->is_behind()) {
    figures.crash_log_reason = kCrashLogBehind;
  }
  figures.crash_log_status = figures.crash_log_reason.empty() ? "on" : "paused";
  return figures;
}

void CrashLog::Report() {
  constexpr int64_t kRepeatAfterMs = 10'000;
  const Figures now = figures();
  const std::string reason(std::exchange(was_behind_, feed_->is_behind()) && now.crash_log_reason.empty()
                               ? kCrashLogBehind
                               : now.crash_log_reason);
  const int64_t now_ms = loop_.now().mono_ms();
  if (reason == reported_ || (reason == kCrashLogBehind && now_ms - reported_ms_ < kRepeatAfterMs)) return;
  reported_ = reason;
  reported_ms_ = reason == kCrashLogBehind ? now_ms : reported_ms_;
  if (reason.empty()) return log::Notice("The crash log is on again");
  if (!ReasonForOff().empty()) return log::Notice("The crash log is off: {}", reason);
  const bool is_usual = reason == kCrashLogBehind || services_.server_state.is_replica() || !volume_.files.has_lock;
  log::Write(is_usual ? log::Level::kNotice : log::Level::kWarning,
             fmt::format("The crash log is paused, and a crash may lose writes: {}", reason));
}

void CrashLog::Cron(bool awaits_aof) {
  awaits_aof_ = awaits_aof;
  // A log that the start has replayed stays until a snapshot or an AOF has its writes.
  const bool is_replaced = config_.appendonly && !awaits_aof;
  if (is_replaced ? has_files_ : is_attached_ && !ReasonForOff().empty()) Discard();
  if (!feed_) return;
  if (is_attached_ && !files_.IsHome(config_)) Pause(Obstacle());
  if (ReasonForOff().empty()) MeasureSoon();
  feed_->Cron();
  if (is_attached_) {
    positions_.CatchUp(config_.repl_backlog_size / 4);
    if (logged_ != sealed_ && loop_.now().mono_ms() - sealed_ms_ >= kCrashLogLookMs) {
      feed_->WantChecksum();
      sealed_ = logged_;
      sealed_ms_ = loop_.now().mono_ms();
    }
  }
  Report();
}

}  // namespace tessera
