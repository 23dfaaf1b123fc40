// From a data directory to the records in it: which files to load in which order, and a loader that reads them piece by
// piece. The server applies the records and decides when to pause (serving LOADING errors in between).
//
//   auto plan = PlanRecovery(file_system, options);
//   DatasetLoader loader(file_system, *plan, options);
//   while (true) switch (loader.Next()) {
//     case Loaded::kRdbRecord: Apply(loader.rdb_record()); continue;
//     case Loaded::kCommand: Apply(loader.argv()); continue;  // MULTI and EXEC only around a complete transaction
//     case Loaded::kNote: Log(loader.note()); continue;       // the user should see it: a torn end was cut off
//     case Loaded::kFileDone: SelectDatabase(0); continue;    // every file starts in database 0
//     case Loaded::kDone: case Loaded::kError: ...
//   }
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/aof/aof_log.h"
#include "persistence/aof/aof_reader.h"
#include "persistence/files/file_system.h"
#include "persistence/rdb/rdb_reader.h"

namespace tessera::persistence {

struct RecoveryOptions {
  AofPaths aof;
  std::string rdb_file_name = "dump.rdb";  // dbfilename
  bool append_only = false;                // appendonly: load the AOF and not the RDB file
  bool load_truncated = true;              // aof-load-truncated
  uint64_t corrupt_tail_bytes_max = 0;     // aof-load-corrupt-tail-max-size
  bool may_have_writer = false;            // another server may be appending to the AOF
  RdbReaderOptions rdb;
};

struct RecoveryFile {
  enum class Kind { kRdb, kAofBase, kAofIncrement, kCrashLog };
  Kind kind = Kind::kRdb;
  std::string path;
  uint64_t bytes = 0;       // of a crash log, only so many are loaded
  bool may_be_cut = false;  // an incomplete end is what a crash leaves here; elsewhere it is damage
  bool applied = false;     // AofPart::applied
  uint64_t bytes_min = 0;   // AofPart::bytes_min
  uint64_t bytes_written = 0;  // of an open increment, if the next one records it (aof_increment.h)
};

struct RecoveryPlan {
  std::vector<RecoveryFile> files;  // in order; empty: nothing to load
  uint64_t bytes = 0;               // of all files
};

// Fails when a manifest cannot be read or names a missing file.
Result<RecoveryPlan> PlanRecovery(FileSystem& file_system, const RecoveryOptions& options);

// Cuts `path` to its first `size` bytes, durably.
Status CutFile(FileSystem& file_system, const std::string& path, uint64_t size);

enum class Loaded { kRdbRecord, kCommand, kNote, kFileDone, kDone, kError };

class DatasetLoader {
 public:
  DatasetLoader(FileSystem& file_system, RecoveryPlan plan, RecoveryOptions options);

  // `values` gets every value but strings, see RdbReader.
  Loaded Next(SnapshotVisitor* values = nullptr);
  // Valid until the next call of Next.
  const RdbRecord& rdb_record() const { return rdb_->record(); }
  const RdbReader& rdb() const { return *rdb_; }  // after kRdbRecord
  std::span<const std::string_view> argv() const { return argv_; }
  const std::string& note() const { return note_; }
  // After kCommand: where its file says it.
  uint64_t command_offset() const { return commands_->command_begin(); }
  // After kCommand: the bytes that have been read beyond it, or beyond its transaction.
  std::string_view following() const { return commands_->following(); }
  // After kCommand: its offset in the replication stream, if it is part of a history.
  std::optional<int64_t> stream_offset() const { return stream_offset_; }
  // After a kCommand that is not known: what the next checksum line says of it.
  enum class Proof {
    kNone,     // another server may have written it, or a newer version, or it was written right before a crash
    kFailed,   // this server wrote it when it had failed already (AofPart::applied)
    kDamaged,  // error() says where; nothing more can be loaded
  };
  Proof ProveCommand();
  // After kError; names the file and the offset.
  const Status& error() const { return error_; }

  uint64_t loaded_bytes() const { return done_bytes_ + file_offset_; }  // read so far, of plan().bytes
  // In the file that is being loaded: everything before was handed out.
  uint64_t offset() const { return commands_ ? commands_->command_end() : rdb_ ? rdb_->offset() : 0; }
  // After kDone: where the AOF ends in the replication stream, if it says.
  std::optional<int64_t> replication_offset() const { return replication_offset_; }
  // After kDone: the history that the AOF holds, if it names one and has not been edited.
  std::optional<AofHistory> history() const { return edited_ ? std::nullopt : history_; }
  const RecoveryPlan& plan() const { return plan_; }
  const RecoveryFile& file() const { return plan_.files[index_]; }  // being loaded; not after kFileDone and kDone

 private:
  enum class Phase { kOpen, kRdb, kCommands, kTransaction, kEndOfFile, kDone, kFailed };

  Loaded OpenFile(SnapshotVisitor* values);
  Result<std::string_view> ReadMore();
  Loaded NextOfRdb(SnapshotVisitor* values);
  Loaded NextCommand();
  Loaded FailAtCommand(const AofReader& reader);
  Loaded NextOfTransaction();
  Loaded EndOfFile();
  Loaded CutTail(std::string_view why);
  bool IsGrowing();
  bool MayCutCorruptTail() const;
  // Cuts the file after its last complete command, and empties the later ones. `option` has allowed that.
  Loaded Cut(std::string_view why, std::string_view option);
  Loaded Fail(Status status);
  bool OnlyZeroesFrom(uint64_t offset);
  std::optional<uint64_t> FindSumFrom(uint64_t offset);

  FileSystem* file_system_;
  RecoveryPlan plan_;
  RecoveryOptions options_;
  Phase phase_ = Phase::kOpen;
  size_t index_ = 0;
  std::unique_ptr<File> file_;
  uint64_t file_offset_ = 0;  // read up to here
  uint64_t done_bytes_ = 0;   // of the files before
  std::vector<char> chunk_;
  std::optional<RdbReader> rdb_;
  std::optional<AofReader> commands_;
  std::optional<int64_t> replication_offset_, stream_offset_;
  std::optional<AofHistory> history_;
  bool edited_ = false;
  uint64_t proven_begin_ = 0, proven_end_ = 0;         // of commands_: known to be ours
  struct HeldCommand {
    std::vector<std::string> argv;
    std::optional<int64_t> stream_offset;
  };
  std::vector<HeldCommand> transaction_;  // held back until its EXEC is seen
  size_t transaction_next_ = 0;
  std::vector<std::string_view> transaction_argv_;
  std::span<const std::string_view> argv_;
  std::string note_;
  Status error_;
};

}  // namespace tessera::persistence
