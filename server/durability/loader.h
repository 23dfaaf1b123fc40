// Applies what a data directory holds to the keyspace, in slices, so that the loop can answer LOADING meanwhile.
#pragma once

#include <optional>
#include <string>

#include "persistence/aof/recovery.h"
#include "protocol/error.h"
#include "server/clients/session.h"
#include "server/durability/key_pace.h"
#include "server/durability/load_guard.h"
#include "server/durability/rdb_applier.h"
#include "server/durability/recent_commands.h"
#include "server/execution/replay_prefetcher.h"

namespace tessera {

class CommandTable;
class Dispatcher;
struct Services;
class ValueWaits;

class DatasetApplier {
 public:
  // `present`: what becomes of a key that exists when an RDB file brings it. For `expired_at_ms`, see
  // RdbApplier::Source. It does not apply to an AOF base.
  DatasetApplier(persistence::FileSystem& files, persistence::RecoveryPlan plan,
                 const persistence::RecoveryOptions& options, Services& services, PresentKeys present,
                 int64_t expired_at_ms);

  // For the load at a start: a cache then evicts keys if the container is too small, and another server fails.
  void GuardMemory(Services& services) { guard_.emplace(services, LoadGuard::Load::kFilesAtStart, total_bytes()); }
  uint64_t evicted_keys() const { return guard_ ? guard_->evictions().count() : 0; }

  // A few milliseconds of loading; false when done or failed (then error() says where and what to do).
  bool Step(int64_t now_ms);
  // For how long there is nothing to do, because a key has to wait (key-load-delay).
  int64_t resting_us() const { return pace_.resting_us(); }
  const std::string& error() const { return error_; }
  const persistence::RecoveryPlan& plan() const { return loader_.plan(); }
  uint64_t total_bytes() const { return loader_.plan().bytes; }
  uint64_t loaded_bytes() const { return records_ ? bytes_before_image_ + file_offset_ : loader_.loaded_bytes(); }
  const LoadedRdb& rdb() const { return applier_.loaded(); }
  // Where the RDB file or the AOF ends in the replication stream, if it says.
  std::optional<int64_t> replication_offset() const {
    const bool is_rdb = loader_.plan().files.back().kind == persistence::RecoveryFile::Kind::kRdb;
    return is_rdb ? rdb().replication_offset : loader_.replication_offset();
  }
  // The replication history that the AOF ends in. None if a command failed, because the data may then differ.
  std::optional<persistence::AofHistory> history() const {
    return failed_commands_ + passed_over_ == 0 ? loader_.history() : std::nullopt;
  }
  uint64_t commands() const { return commands_read_; }
  int last_database() const { return last_database_; }  // selected at the end of the AOF
  RecentCommands TakeRecentCommands() { return std::move(recent_); }

 private:
  void BeginFile();
  // False when the slice is over before the records are, or when one failed.
  bool ApplyRecords(int64_t now_ms);
  const persistence::RecoveryFile& file() const { return loader_.plan().files[files_done_]; }
  bool HasRoomFor(const LoadGuard::Next& next);
  bool HasRoomForCommand();
  LoadEvictions::Replay JudgeAfterEvictions(std::span<const std::string_view> command);
  bool ApplyCommand(int64_t now_ms);
  void TellProgress();
  void EndOfFile();

  persistence::DatasetLoader loader_;
  const config::Config& config_;
  const TypeList types_;
  store::Keyspace& keyspace_;
  const CommandTable& commands_;
  Dispatcher& dispatcher_;
  const ValueWaits* const value_waits_;
  Session session_;  // executes the AOF's commands
  ReplayPrefetcher prefetcher_{keyspace_};
  const int64_t expired_at_ms_;
  LoadPace pace_;
  RdbApplier applier_;
  std::optional<LoadGuard> guard_;
  // These have been read, and wait for the guard.
  LoadedRecord* waiting_record_ = nullptr;
  bool command_waits_ = false;
  std::string error_;
  uint64_t commands_read_ = 0, failed_commands_ = 0, passed_over_ = 0;
  RecentCommands recent_;
  int last_database_ = 0;
  size_t files_done_ = 0;
  int64_t file_started_us_;
  int progress_shown_ = 0;  // tenths
  uint64_t bytes_before_image_ = 0, image_offset_ = 0;
  uint64_t file_offset_ = 0;  // differs from image_offset_ if the file is compressed
  persistence::Loaded after_image_ = persistence::Loaded::kDone;
  std::optional<RdbRecords> records_;  // of the image that a file may begin with; they have the loader meanwhile
};

}  // namespace tessera
