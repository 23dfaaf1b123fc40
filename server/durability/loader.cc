#include "server/durability/loader.h"

#include <fmt/format.h>

#include <utility>

#include "protocol/error_kind.h"
#include "server/base/clock.h"
#include "server/durability/missing_database.h"
#include "server/execution/command_translation.h"
#include "server/execution/dispatcher.h"
#include "server/execution/services.h"
#include "server/execution/value_waits.h"
#include "server/records/log.h"
#include "server/rows/command_table.h"
#include "server/store/keyspace.h"
#include "server/values/types.h"

namespace tessera {

DatasetApplier::DatasetApplier(persistence::FileSystem& files, persistence::RecoveryPlan plan,
                               const persistence::RecoveryOptions& options, Services& services, PresentKeys present,
                               int64_t expired_at_ms)
    : loader_(files, std::move(plan), options),
      config_(services.config),
      types_(services.types.list()),
      keyspace_(services.keyspace),
      commands_(services.commands),
      dispatcher_(services.dispatcher),
      value_waits_(services.value_waits),
      session_(0, SessionKind::kLoader),
      expired_at_ms_(expired_at_ms),
      pace_(config_),
      applier_(config_, services.types.list(), keyspace_, pace_, present),
      file_started_us_(MonotonicUs()) {
  BeginFile();
}

void DatasetApplier::BeginFile() {
  bytes_before_image_ = loader_.loaded_bytes();
  image_offset_ = file_offset_ = 0;
  const auto read = [this](ValueBuilder& values) -> const persistence::RdbReader* {
    const persistence::Loaded loaded = loader_.Next(&values);
    if (loaded == persistence::Loaded::kRdbRecord) return &loader_.rdb();
    after_image_ = loaded;
    return nullptr;
  };
  if (files_done_ < loader_.plan().files.size()) {
    const bool is_rdb = file().kind == persistence::RecoveryFile::Kind::kRdb;
    applier_.Begin({.name = file().path, .bytes = file().bytes, .expired_at_ms = is_rdb ? expired_at_ms_ : 0});
  }
  records_.emplace(config_, types_, keyspace_, read, HasSecondProcessor());
}

bool DatasetApplier::HasRoomFor(const LoadGuard::Next& next) {
  if (!guard_ || guard_->HasRoomFor(next)) return true;
  error_ = guard_->error();
  return false;
}

bool DatasetApplier::HasRoomForCommand() {
  uint64_t bytes = 0;
  for (const std::string_view argument : loader_.argv()) bytes += argument.size();
  return HasRoomFor({.offset = loaded_bytes(), .bytes = bytes, .is_in_transaction = session_.transaction.open});
}

LoadEvictions::Replay DatasetApplier::JudgeAfterEvictions(std::span<const std::string_view> command) {
  std::vector<std::string_view> words;
  const auto argv = config_.cluster_enabled ? command : TranslateCommand(command, words);
  const CommandRow* row = ExecutableRow(commands_.FindInLog(argv), argv.size());
  if (row == nullptr) return LoadEvictions::Replay::kExecute;  // the dispatcher reports it
  return guard_->evictions().BeforeCommand(*row, argv, session_.db);
}

bool DatasetApplier::ApplyRecords(int64_t now_ms) {
  while (LoadedRecord* const record = waiting_record_ != nullptr ? waiting_record_ : records_->Next()) {
    const bool has_room = HasRoomFor({.offset = loaded_bytes(), .bytes = record->bytes_to_copy()});
    waiting_record_ = has_room ? nullptr : record;
    if (!has_room) return false;
    if (const Error error = applier_.Apply(*record, now_ms)) {
      error_ = persistence::Status::Invalid(error.text(), file().path).text();
      return false;
    }
    image_offset_ = record->end;
    file_offset_ = record->input_end;
    if (pace_.IsOver(image_offset_)) return false;
  }
  return records_->ended();
}

bool DatasetApplier::ApplyCommand(int64_t now_ms) {
  const auto argv = loader_.argv();
  const std::string& path = loader_.file().path;
  const uint64_t offset = loader_.command_offset();
  ++commands_read_;
  if (const auto missing = MissingDatabase(argv, keyspace_.database_count())) {
    error_ = fmt::format("{}: at byte {}: '{}': {}", path, offset, argv[0], *missing);
    return false;
  }
  if (evicted_keys() != 0) [[unlikely]] {
    const LoadEvictions::Replay replay = JudgeAfterEvictions(argv);
    if (replay == LoadEvictions::Replay::kImpossible)
      error_ = guard_->Refusal(loaded_bytes(), fmt::format("and '{}' at byte {} of {} may need a key that was evicted",
                                                           argv[0], offset, path));
    if (replay != LoadEvictions::Replay::kExecute) return error_.empty();
  }
  if (loader_.loaded_bytes() + static_cast<uint64_t>(config_.repl_backlog_size) >= total_bytes())
    recent_.Add(argv, loader_.stream_offset());
  if (value_waits_ != nullptr) value_waits_->ReadAheadOnMiss(session_, argv, loader_.following());
  // All commands of a transaction have the same following bytes.
  prefetcher_.BeforeCommand(session_.db, session_.transaction.open ? std::string_view() : loader_.following());
  const Error refused = dispatcher_.Replay(session_, argv, now_ms);
  if (!refused) return true;
  if (IsErrorOf(refused.text(), ErrorKind::kIoError)) {
    error_ = fmt::format("{} is intact, but tiering-dir has failed during the load ({})", path, refused.text());
    return false;
  }
  if (!IsErrorOf(refused.text(), ErrorKind::kUnknownCommand)) {
    if (config_.propagation_error_behavior == config::PropagationErrors::kPanic) {
      error_ = fmt::format("{}: at byte {}: a command fails ({}), and propagation-error-behavior is panic", path,
                           offset, refused.text());
      return false;
    }
    if (failed_commands_++ == 0)
      log::Warning(
          "{}: at byte {}: a command fails ({}): the data may differ from what was saved. Further failures are only "
          "counted.",
          path, offset, refused.text());
    return true;
  }
  using Proof = persistence::DatasetLoader::Proof;
  const Proof proof = loader_.ProveCommand();
  if (proof == Proof::kFailed) {
    // Versions before this one logged what their primary sent, also when they did not know it.
    if (passed_over_++ == 0)
      log::Warning(
          "{}: at byte {}: Unknown command '{}' reading the append only file. This server received it as a replica and "
          "could not execute it then either, so it is skipped. Further ones are only counted.",
          path, offset, argv[0]);
    return true;
  }
  error_ = proof == Proof::kDamaged
               ? loader_.error().text()
               : fmt::format(
                     "{}: at byte {}: Unknown command '{}' reading the append only file ({}): the file is damaged, or "
                     "another server wrote it; load it with that one, or use a copy",
                     path, offset, argv[0], refused.text());
  return false;
}

void DatasetApplier::EndOfFile() {
  applier_.End();
  if (loader_.plan().files[files_done_].bytes != 0) last_database_ = session_.db;
  session_.db = 0;  // each file selects its databases afresh
  const persistence::RecoveryFile& file = loader_.plan().files[files_done_++];
  const int64_t now_us = MonotonicUs();
  const double seconds = static_cast<double>(now_us - std::exchange(file_started_us_, now_us)) / 1e6;
  if (file.kind == persistence::RecoveryFile::Kind::kRdb) return applier_.LogKeys();
  const bool base = file.kind == persistence::RecoveryFile::Kind::kAofBase;
  log::Notice("DB loaded from {} file {}: {:.3f} seconds", base ? "base" : "incr", file.path, seconds);
}

void DatasetApplier::TellProgress() {
  if (total_bytes() <= (256u << 20)) return;
  const int tenths = static_cast<int>(loaded_bytes() * 10 / total_bytes());
  if (tenths <= progress_shown_) return;
  progress_shown_ = tenths;
  log::Notice("Loading: {}0 % of {} bytes", tenths, total_bytes());
}

bool DatasetApplier::Step(int64_t now_ms) {
  keyspace_.SetNow(now_ms);
  const auto offset = [this] { return records_ ? image_offset_ : loader_.offset(); };
  pace_.Begin(offset());
  if (guard_) guard_->BeginSlice();
  while (!pace_.IsOver(offset())) {
    if (records_ && !ApplyRecords(now_ms)) break;
    const bool image_ended = records_.has_value();
    records_.reset();
    switch (image_ended ? after_image_ : command_waits_ ? persistence::Loaded::kCommand : loader_.Next()) {
      case persistence::Loaded::kRdbRecord:  // these have all come by records_
        break;
      case persistence::Loaded::kCommand:
        command_waits_ = !HasRoomForCommand();
        if (command_waits_) return error_.empty();
        if (!ApplyCommand(now_ms)) return false;
        pace_.CountKey();
        break;
      case persistence::Loaded::kNote:
        log::Warning("{}", loader_.note());
        break;
      case persistence::Loaded::kFileDone:
        EndOfFile();
        BeginFile();
        break;
      case persistence::Loaded::kDone:
        if (failed_commands_ > 1) log::Warning("{} commands failed while loading", failed_commands_);
        if (passed_over_ > 1) log::Warning("{} unknown commands were skipped", passed_over_);
        return false;
      case persistence::Loaded::kError:
        error_ = loader_.error().text();
        return false;
    }
  }
  TellProgress();
  return error_.empty();
}

}  // namespace tessera
