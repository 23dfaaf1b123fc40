#include "persistence/aof/recovery.h"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <thread>
#include <utility>

#include "fmt/format.h"

namespace tessera::persistence {
namespace {

constexpr size_t kChunkBytes = 256 << 10;
constexpr std::string_view kCorruptTailOption = "aof-load-corrupt-tail-max-size";
// The words of Redis, which alerts look for in logs.
constexpr std::string_view kBadFormat = "Bad file format reading the append only file";
constexpr std::string_view kUnexpectedEnd = "Unexpected end of file reading the append only file";
constexpr std::string_view kUseCheckAof = "redis-check-aof shows the position and can truncate the file there";

// The command keeps the file's size, which the manifest may record.
std::string RemedyForDamage(const std::string& path) {
  return fmt::format(
      "if the file was edited by hand, turn its checksums off with: LC_ALL=C sed -i "
      "'s/^#SUM:/#OFF:/' '{}'; otherwise use a backup or a replica's data, or cut off a malformed end with "
      "redis-check-aof --fix",
      path);
}

// 0 if the increment does not say.
uint64_t BytesThatItFollows(FileSystem& file_system, const std::string& path) {
  const Result<std::unique_ptr<File>> file = file_system.Open(path, OpenMode::kRead);
  char head[64];
  const Result<size_t> count = file.ok() ? (*file)->ReadAt(0, head) : file.status();
  return count.ok() ? ParseAofFollowsLine({head, *count}).value_or(0) : 0;
}

}  // namespace

Result<RecoveryPlan> PlanRecovery(FileSystem& file_system, const RecoveryOptions& options) {
  RecoveryPlan plan;
  std::string rdb_path = JoinPath(options.aof.data_directory, options.rdb_file_name);
  Result<uint64_t> rdb_bytes = file_system.FileSize(rdb_path);
  if (!rdb_bytes.ok() && rdb_bytes.status().code() != ENOENT) return rdb_bytes.status();
  if (!options.append_only) {
    if (rdb_bytes.ok()) {
      plan.files.push_back({RecoveryFile::Kind::kRdb, rdb_path, *rdb_bytes, false});
      plan.bytes = *rdb_bytes;
    }
    return plan;
  }

  bool single_file_pending = false;
  Result<AofManifest> manifest = ReadAofManifest(file_system, options.aof, &single_file_pending);
  if (!manifest.ok()) return manifest.status();
  auto add = [&](RecoveryFile::Kind kind, const std::string& path, uint64_t bytes_min) -> Status {
    Result<uint64_t> bytes = file_system.FileSize(path);
    if (!bytes.ok()) return bytes.status();
    if (*bytes < bytes_min) {
      return Status::Invalid(
          fmt::format("ends at byte {}, but it had {} bytes when {} was written; use a copy of the file "
                      "or a replica's data",
                      *bytes, bytes_min, options.aof.Manifest()),
          path);
    }
    plan.files.push_back({.kind = kind, .path = path, .bytes = *bytes, .bytes_min = bytes_min});
    plan.bytes += *bytes;
    return {};
  };
  if (manifest->empty()) {
    Result<bool> single = file_system.Exists(options.aof.SingleFile());
    if (!single.ok()) return single.status();
    single_file_pending = *single;
  }
  if (single_file_pending) {
    if (Status status = add(RecoveryFile::Kind::kAofBase, options.aof.SingleFile(), 0); !status.ok()) return status;
  } else if (manifest->base) {
    const AofPart& base = *manifest->base;
    Status status = add(RecoveryFile::Kind::kAofBase, options.aof.Part(base.name), base.bytes_min);
    if (!status.ok()) return status;
  }
  for (const AofPart& part : manifest->increments) {
    Status status = add(RecoveryFile::Kind::kAofIncrement, options.aof.Part(part.name), part.bytes_min);
    if (!status.ok()) return status;
    plan.files.back().applied = part.applied;
    plan.files.back().may_be_cut = part.open;
  }
  for (size_t i = 0; i + 1 < plan.files.size(); ++i)
    if (plan.files[i].may_be_cut) plan.files[i].bytes_written = BytesThatItFollows(file_system, plan.files[i + 1].path);
  // Not simply the last one: a crash while a new increment is being put in force may leave it named, and empty.
  for (auto file = plan.files.rbegin(); file != plan.files.rend(); ++file) {
    if (file->bytes == 0) continue;
    file->may_be_cut = true;
    break;
  }
  return plan;
}

Status CutFile(FileSystem& file_system, const std::string& path, uint64_t size) {
  Result<std::unique_ptr<File>> file = file_system.Open(path, OpenMode::kAppend);
  if (!file.ok()) return file.status();
  if (Status status = (*file)->Truncate(size); !status.ok()) return status;
  return (*file)->Sync();
}

DatasetLoader::DatasetLoader(FileSystem& file_system, RecoveryPlan plan, RecoveryOptions options)
    : file_system_(&file_system), plan_(std::move(plan)), options_(std::move(options)) {}

Loaded DatasetLoader::Fail(Status status) {
  phase_ = Phase::kFailed;
  error_ = std::move(status);
  return Loaded::kError;
}

Loaded DatasetLoader::Next(SnapshotVisitor* values) {
  switch (phase_) {
    case Phase::kOpen:
      return OpenFile(values);
    case Phase::kRdb:
      return NextOfRdb(values);
    case Phase::kCommands:
      return NextCommand();
    case Phase::kTransaction:
      return NextOfTransaction();
    case Phase::kEndOfFile:
      return EndOfFile();
    case Phase::kDone:
      return Loaded::kDone;
    case Phase::kFailed:
      break;
  }
  return Loaded::kError;
}

Loaded DatasetLoader::OpenFile(SnapshotVisitor* values) {
  if (index_ == plan_.files.size()) {
    phase_ = Phase::kDone;
    return Loaded::kDone;
  }
  Result<std::unique_ptr<File>> opened = file_system_->Open(file().path, OpenMode::kRead);
  if (!opened.ok()) return Fail(opened.status());
  file_ = std::move(*opened);
  file_offset_ = 0;
  chunk_.resize(std::min<uint64_t>(kChunkBytes, file().bytes + 1));
  rdb_.reset();
  commands_.reset();
  proven_begin_ = proven_end_ = 0;
  char magic[kRdbHeaderBytes];
  Result<size_t> count = file_->ReadAt(0, magic);
  if (!count.ok()) return Fail(count.status());
  // A base whose name says that it is an image has to be one: read as commands, an empty one would pass for no data.
  const bool named_image = file().kind == RecoveryFile::Kind::kAofBase && file().path.ends_with(".base.rdb");
  if (file().kind == RecoveryFile::Kind::kRdb || named_image || HasRdbMagic({magic, *count})) {
    rdb_.emplace(options_.rdb);
    phase_ = Phase::kRdb;
    return NextOfRdb(values);
  }
  commands_.emplace();
  phase_ = Phase::kCommands;
  return NextCommand();
}

// The next piece of the file; empty at its end.
Result<std::string_view> DatasetLoader::ReadMore() {
  const uint64_t left = file().kind == RecoveryFile::Kind::kCrashLog ? file().bytes - file_offset_ : UINT64_MAX;
  Result<size_t> count = file_->ReadAt(file_offset_, std::span(chunk_).first(std::min<uint64_t>(left, chunk_.size())));
  if (!count.ok()) return count.status();
  file_offset_ += *count;
  return std::string_view(chunk_.data(), *count);
}

Loaded DatasetLoader::NextOfRdb(SnapshotVisitor* values) {
  while (true) {
    switch (rdb_->Next(values)) {
      case RdbRead::kRecord:
        return Loaded::kRdbRecord;
      case RdbRead::kError:
        return Fail(Status::Invalid(rdb_->error().ToText(), file().path));
      case RdbRead::kEnd: {
        // Redis ignores what follows the image in an RDB file; in an AOF it is the commands since the image.
        if (file().kind == RecoveryFile::Kind::kRdb) return EndOfFile();
        commands_.emplace(rdb_->input_offset());
        commands_->Feed(rdb_->Rest());
        phase_ = Phase::kCommands;
        return NextCommand();
      }
      case RdbRead::kNeedMore: {
        Result<std::string_view> bytes = ReadMore();
        if (!bytes.ok()) return Fail(bytes.status());
        if (bytes->empty()) return Fail(Status::Invalid(rdb_->CutShort().ToText(), file().path));
        rdb_->Feed(*bytes);
      }
    }
  }
}

DatasetLoader::Proof DatasetLoader::ProveCommand() {
  constexpr size_t kPieceBytes = 8 << 10;  // the next line is mostly that near
  const uint64_t end = commands_->command_end();
  if (commands_->command_begin() >= proven_begin_ && end <= proven_end_) return Proof::kFailed;
  // A reader of its own, which begins behind the line before.
  const uint64_t begin = commands_->checked_offset();
  AofReader ahead(begin);
  std::vector<char> piece(kPieceBytes);
  for (uint64_t offset = begin; ahead.checked_offset() < end;) {
    const AofRead next = ahead.Next();
    if (next == AofRead::kError) return FailAtCommand(ahead), Proof::kDamaged;
    if (next == AofRead::kCommand || ahead.checked_offset() >= end) continue;
    const Result<size_t> count = file_->ReadAt(offset, piece);
    if (!count.ok() || *count == 0) return Proof::kNone;
    ahead.Feed({piece.data(), *count});
    offset += *count;
  }
  if (!ahead.proven() || file().applied) return Proof::kNone;
  proven_begin_ = begin;
  proven_end_ = ahead.checked_offset();
  return Proof::kFailed;
}

Loaded DatasetLoader::FailAtCommand(const AofReader& reader) {
  return Fail(Status::Invalid(
      fmt::format("at byte {}: {}: {}; {}", reader.error_offset(), kBadFormat, reader.error_reason(),
                  RemedyForDamage(file().path)),
      file().path));
}

Loaded DatasetLoader::NextCommand() {
  while (true) {
    switch (commands_->Next()) {
      case AofRead::kCommand: {
        argv_ = commands_->argv();
        stream_offset_ = commands_->command_stream_offset();
        bool ends_transaction = !transaction_.empty() && !commands_->in_transaction();
        if (!commands_->in_transaction() && !ends_transaction) return Loaded::kCommand;
        transaction_.push_back({std::vector<std::string>(argv_.begin(), argv_.end()), stream_offset_});
        if (!ends_transaction) continue;
        phase_ = Phase::kTransaction;
        transaction_next_ = 0;
        return NextOfTransaction();
      }
      case AofRead::kError:
        // Some file systems extend a file before its data arrives: after a power cut zeroes stand at the end.
        if (file().may_be_cut && OnlyZeroesFrom(commands_->error_offset())) {
          return CutTail("only zeroes, as after a power loss,");
        }
        if (MayCutCorruptTail()) return Cut(commands_->error_reason(), kCorruptTailOption);
        return FailAtCommand(*commands_);
      case AofRead::kNeedMore: {
        Result<std::string_view> bytes = ReadMore();
        if (!bytes.ok()) return Fail(bytes.status());
        if (!bytes->empty()) {
          commands_->Feed(*bytes);
        } else if (commands_->AtBoundary()) {
          return file().bytes < file().bytes_written ? CutTail("missing commands") : EndOfFile();
        } else if (file().kind == RecoveryFile::Kind::kCrashLog || IsGrowing()) {
          return EndOfFile();
        } else {
          return CutTail(commands_->in_transaction() ? "an incomplete MULTI/EXEC transaction"
                                                     : "an incomplete command");
        }
      }
    }
  }
}

Loaded DatasetLoader::NextOfTransaction() {
  if (transaction_next_ == transaction_.size()) {
    transaction_.clear();
    phase_ = Phase::kCommands;
    return NextCommand();
  }
  const HeldCommand& command = transaction_[transaction_next_++];
  transaction_argv_.assign(command.argv.begin(), command.argv.end());
  stream_offset_ = command.stream_offset;
  argv_ = transaction_argv_;
  return Loaded::kCommand;
}

Loaded DatasetLoader::EndOfFile() {
  if (commands_ && (commands_->replication_offset() || commands_->read_a_command()))
    replication_offset_ = commands_->replication_offset();
  if (commands_ && file().bytes != 0) {
    history_ = commands_->history();
    // An edited file loads only after its checksum lines are removed.
    edited_ |= file().kind == RecoveryFile::Kind::kAofIncrement && commands_->read_a_command() &&
               commands_->checked_offset() == 0;
  }
  file_.reset();
  transaction_.clear();
  done_bytes_ += std::exchange(file_offset_, 0);
  ++index_;
  phase_ = Phase::kOpen;
  return Loaded::kFileDone;
}

// Where a checksum line stands behind what looks like the torn end of the file: it is no end then.
std::optional<uint64_t> DatasetLoader::FindSumFrom(uint64_t offset) {
  constexpr size_t kLineBytesMax = 96;
  std::string window;
  while (true) {
    Result<size_t> count = file_->ReadAt(offset + window.size(), chunk_);
    if (!count.ok()) return std::nullopt;
    window.append(chunk_.data(), *count);
    for (size_t at = window.find(kAofSumMark); at != std::string::npos; at = window.find(kAofSumMark, at + 1)) {
      if (LooksLikeAofSum(std::string_view(window).substr(at), offset + at)) return offset + at;
    }
    if (*count == 0) return std::nullopt;
    const size_t gone = window.size() - std::min(window.size(), kLineBytesMax);
    window.erase(0, gone);
    offset += gone;
  }
}

Loaded DatasetLoader::CutTail(std::string_view why) {
  uint64_t offset = commands_->safe_offset();
  const std::string& path = file().path;
  if (std::optional<uint64_t> sum = FindSumFrom(offset)) {
    if (MayCutCorruptTail()) return Cut(why, kCorruptTailOption);
    return Fail(Status::Invalid(
        fmt::format("{}, damaged after byte {}: {}, but the checksum line at byte {} shows that the file continues; {}",
                    kBadFormat, offset, why, *sum, RemedyForDamage(path)),
        path));
  }
  Result<uint64_t> size = file_->Size();
  if (!size.ok()) return Fail(size.status());
  if (!file().may_be_cut) {
    return Fail(Status::Invalid(
        fmt::format("{}: {} after byte {}, and further files follow; {}", kUnexpectedEnd, why, offset, kUseCheckAof),
        path));
  }
  if (!options_.load_truncated) {
    return Fail(Status::Invalid(fmt::format("{}: {} after byte {} of {}, and aof-load-truncated is no; {}",
                                            kUnexpectedEnd, why, offset, *size, kUseCheckAof),
                                path));
  }
  return Cut(why, "aof-load-truncated");
}

// A write that is still running looks like a torn end, and cutting it would cut the later writes too.
bool DatasetLoader::IsGrowing() {
  constexpr std::chrono::milliseconds kWriteTakes(500);
  if (!options_.may_have_writer) return false;
  std::this_thread::sleep_for(kWriteTakes);
  const Result<uint64_t> size = file_->Size();
  return size.ok() && *size > file_offset_;
}

bool DatasetLoader::MayCutCorruptTail() const {
  // The commands that a wrong checksum covers have been applied already.
  if (!file().may_be_cut || commands_->has_wrong_sum()) return false;
  const uint64_t offset = commands_->safe_offset();
  return offset >= file().bytes_min && file().bytes - offset <= options_.corrupt_tail_bytes_max;
}

Loaded DatasetLoader::Cut(std::string_view why, std::string_view option) {
  const uint64_t offset = commands_->safe_offset();
  const std::string& path = file().path;
  // The last one goes first: after an interruption, the next start must find the gap again.
  uint64_t later_bytes = 0;
  for (size_t later = plan_.files.size() - 1; later > index_; --later) {
    RecoveryFile& dependent = plan_.files[later];
    dependent.bytes_written = 0;
    if (dependent.bytes == 0) continue;
    later_bytes += std::exchange(dependent.bytes, 0);
    if (Status status = CutFile(*file_system_, dependent.path, 0); !status.ok()) return Fail(status);
  }
  if (Status status = CutFile(*file_system_, path, offset); !status.ok()) return Fail(status);
  note_ = fmt::format(
      "!!! Truncating the AOF {} at offset {} !!! After that offset: {}; the last {} of {} bytes are cut off, and the "
      "file is loaded anyway because {} is enabled",
      path, offset, why, file().bytes - offset, file().bytes, option);
  if (later_bytes != 0)
    note_ += fmt::format(". The {} bytes of the next file depend on them, and are cut off too", later_bytes);
  phase_ = Phase::kEndOfFile;
  return Loaded::kNote;
}

bool DatasetLoader::OnlyZeroesFrom(uint64_t offset) {
  while (true) {
    Result<size_t> count = file_->ReadAt(offset, chunk_);
    if (!count.ok()) return false;
    if (*count == 0) return true;
    if (!std::all_of(chunk_.begin(), chunk_.begin() + static_cast<ptrdiff_t>(*count), [](char c) { return c == 0; })) {
      return false;
    }
    offset += *count;
  }
}

}  // namespace tessera::persistence
