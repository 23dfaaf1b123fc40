#include "server/durability/loader.h"

#include <fmt/core.h>

#include <algorithm>

#include "protocol/number.h"
#include "server/base/clock.h"
#include "server/durability/missing_database.h"
#include "server/execution/dispatcher.h"
#include "server/records/log.h"
#include "server/store/keyspace.h"

namespace tessera {
void ExpectKeys(store::Keyspace& keyspace, const persistence::RdbRecord& record, uint64_t file_bytes) {
  constexpr uint64_t kRecordBytesMin = 4;  // a damaged number asks for no more than the file can hold
  if (record.database >= static_cast<uint32_t>(keyspace.database_count())) return;
  keyspace.db(static_cast<int>(record.database)).Expect(std::min(record.key_count, file_bytes / kRecordBytesMin));
}

void ExpectNoMoreKeys(store::Keyspace& keyspace) {
  for (int db = 0; db < keyspace.database_count(); ++db) keyspace.db(db).Expect(0);
}

Error ApplyRdbEntry(store::Keyspace& keyspace, LoadedRecord& record, int64_t now_ms, bool drop_expired,
                    PresentKeys present, bool* expired) {
  *expired = false;
  if (!record.error.empty()) return std::string(record.error);
  if (record.database >= static_cast<uint32_t>(keyspace.database_count()))
    return MissingDatabaseText(record.database, keyspace.database_count());
  if (drop_expired && record.entry.expiry_ms != persistence::kNoExpiry && record.entry.expiry_ms <= now_ms) {
    *expired = true;
    if (record.object != nullptr) keyspace.Discard(std::move(record.object));
    return {};
  }
  store::Database& db = keyspace.db(static_cast<int>(record.database));
  const uint64_t keys_before = db.size();
  const store::Expiry expiry = record.entry.expiry_ms == persistence::kNoExpiry
                                   ? store::Expiry::None()
                                   : store::Expiry::AtMs(record.entry.expiry_ms);
  const bool stored = record.object == nullptr ? db.SetString(record.key, record.value, expiry)
                                               : db.SetObject(record.key, std::move(record.object), expiry);
  if (!stored) return "out of memory";
  if (present == PresentKeys::kRefuse && db.size() == keys_before) return "the key occurs twice";
  if (record.entry.idle_seconds) db.SetIdleSeconds(record.key, *record.entry.idle_seconds);
  if (record.entry.frequency) db.SetFrequency(record.key, *record.entry.frequency);
  return {};
}

DatasetApplier::DatasetApplier(persistence::FileSystem& files, persistence::RecoveryPlan plan,
                               const persistence::RecoveryOptions& options, const config::Config& config,
                               store::Keyspace& keyspace, Dispatcher& dispatcher, PresentKeys present,
                               ExpiredKeys expired)
    : loader_(files, std::move(plan), options),
      config_(config),
      keyspace_(keyspace),
      dispatcher_(dispatcher),
      session_(0, SessionKind::kLoader),
      present_(present),
      expired_(expired),
      pace_(config),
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
  records_.emplace(config_, keyspace_, read, HasSecondProcessor());
}

void DatasetApplier::Dropped(const persistence::RdbRecord& record) {
  constexpr int64_t kBytesAround = 40;
  ++keys_expired_;
  if (replication_id_.empty()) return;
  dropped_.emplace_back(static_cast<int>(record.database), record.entry.key);
  dropped_bytes_ += static_cast<int64_t>(record.entry.key.size()) + kBytesAround;
  if (dropped_bytes_ < config_.repl_backlog_size) return;
  replication_id_.clear();
  dropped_.clear();
}

bool DatasetApplier::ApplyRecord(LoadedRecord& record, int64_t now_ms) {
  using Kind = persistence::RdbRecord::Kind;
  const auto refuse = [&](std::string_view reason) {
    const bool lacks_database = record.database >= static_cast<uint32_t>(keyspace_.database_count());
    const std::string advice(lacks_database ? kRaiseDatabases : "");
    error_ = persistence::Status::Invalid(persistence::RefusalOf(record, reason, advice).ToText(), file().path).text();
    return false;
  };
  switch (record.kind) {
    case Kind::kString:
    case Kind::kValue: {
      const bool drop = expired_ == ExpiredKeys::kDrop && file().kind == persistence::RecoveryFile::Kind::kRdb;
      bool expired;
      if (const Error error = ApplyRdbEntry(keyspace_, record, now_ms, drop, present_, &expired))
        return refuse(error.text());
      pace_.CountKey();
      if (expired) {
        Dropped(record);
      } else {
        ++keys_loaded_;
      }
      return true;
    }
    case Kind::kAux:
      LogRdbHeader(record, now_ms / 1000);
      if (record.name == "repl-id") replication_id_ = record.value;
      if (record.name == "repl-stream-db")
        stream_database_ = static_cast<int>(protocol::ParseInt64(record.value).value_or(0));
      if (record.name == "used-mem")
        saved_memory_ = static_cast<uint64_t>(protocol::ParseInt64(record.value).value_or(0));
      if (record.name == "repl-offset") replication_offset_ = protocol::ParseInt64(record.value).value_or(0);
      return true;
    case Kind::kFunction:
      keyspace_.AddFunctionLibrary(record.value);
      return true;
    case Kind::kModuleAux:
      log::Warning("{}: data of the module {} is skipped", file().path, record.name);
      return true;
    case Kind::kNoValue:
      log::Warning("{}: a key without a value is skipped", file().path);
      return true;
    case Kind::kValuePart:
      return record.error.empty() || refuse(record.error);
    case Kind::kResizeDb:
      ExpectKeys(keyspace_, record, file().bytes);
      return true;
    case Kind::kSelectDb:
    case Kind::kNoEvict:
      return true;
  }
  return true;
}

bool DatasetApplier::ApplyRecords(int64_t now_ms) {
  while (LoadedRecord* const record = records_->Next()) {
    if (!ApplyRecord(*record, now_ms)) return false;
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
  if (const auto missing = MissingDatabase(argv, keyspace_.database_count())) {
    error_ = fmt::format("{}: at byte {}: '{}': {}", path, offset, argv[0], *missing);
    return false;
  }
  const Error refused = dispatcher_.Replay(session_, argv, now_ms);
  if (!refused) return true;
  if (!refused.text().starts_with("ERR unknown command")) {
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

void LogRdbHeader(const persistence::RdbRecord& aux, int64_t now_s) {
  const int64_t number = protocol::ParseInt64(aux.value).value_or(0);
  if (aux.name == "redis-ver") log::Notice("Loading RDB produced by version {}", aux.value);
  if (aux.name == "ctime") log::Notice("RDB age {} seconds", std::max<int64_t>(now_s - number, 0));
  if (aux.name == "used-mem")
    log::Notice("RDB memory usage when created {:.2f} Mb", static_cast<double>(number) / (1 << 20));
}

void LogLoadedKeys(uint64_t loaded, uint64_t expired) {
  log::Notice("Done loading RDB, keys loaded: {}, keys expired: {}.", loaded, expired);
}

void DatasetApplier::EndOfFile() {
  ExpectNoMoreKeys(keyspace_);
  session_.db = 0;  // each file selects its databases afresh
  const persistence::RecoveryFile& file = loader_.plan().files[files_done_++];
  const int64_t now_us = MonotonicUs();
  const double seconds = static_cast<double>(now_us - std::exchange(file_started_us_, now_us)) / 1e6;
  if (file.kind == persistence::RecoveryFile::Kind::kRdb) return LogLoadedKeys(keys_loaded_, keys_expired_);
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
  while (!pace_.IsOver(offset())) {
    if (records_ && !ApplyRecords(now_ms)) break;
    const bool image_ended = records_.has_value();
    records_.reset();
    switch (image_ended ? after_image_ : loader_.Next()) {
      case persistence::Loaded::kRdbRecord:  // these have all come by records_
        break;
      case persistence::Loaded::kCommand:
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
