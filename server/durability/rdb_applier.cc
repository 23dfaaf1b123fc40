#include "server/durability/rdb_applier.h"

#include <algorithm>

#include "persistence/rdb/module_io.h"
#include "persistence/rdb/null_visitor.h"
#include "protocol/number.h"
#include "server/durability/missing_database.h"
#include "server/durability/snapshot_job.h"
#include "server/records/log.h"

namespace tessera {
namespace {

struct ModuleAux final : persistence::NullVisitor {
  // Returns false if `bytes` are not all of a module's data.
  bool Read(std::string_view bytes) {
    persistence::RdbCursor cursor(bytes, 0, bytes.size() + kExpandedBytesMax);
    persistence::RdbModuleReader reader({});
    persistence::RdbBad bad;
    persistence::RdbStep step = persistence::RdbStep::kPart;
    while (step == persistence::RdbStep::kPart) step = reader.Read(cursor, *this, &bad);
    return step == persistence::RdbStep::kDone;
  }
  void BeginModuleValue(const persistence::EntryHeader& /*header*/, uint64_t module_id) override {
    version = persistence::ModuleVersion(module_id);
  }
  void ModulePart(const persistence::ModuleItem& item) override { payload.Add(item); }

  static constexpr size_t kExpandedBytesMax = 1 << 20;  // what a compressed string may add
  ModulePayload payload;
  int version = 0;
};

}  // namespace

bool RdbApplier::HasDatabase(const LoadedRecord& record) const {
  return record.database < static_cast<uint32_t>(keyspace_.database_count());
}

Error RdbApplier::Apply(LoadedRecord& record, int64_t now_ms) {
  using Kind = persistence::RdbRecord::Kind;
  constexpr uint64_t kRecordBytesMin = 4;  // a damaged count reserves no more than the file can hold
  Error error;
  switch (record.kind) {
    case Kind::kString:
    case Kind::kValue:
      error = ApplyEntry(record);
      pace_.CountKey();
      break;
    case Kind::kValuePart:
      if (!record.error.empty()) error = std::string(record.error);
      break;
    case Kind::kAux:
    case Kind::kFunction:
    case Kind::kModuleAux:
      ApplyMetadata(record, now_ms);
      break;
    case Kind::kNoValue:
      log::Warning("{}: a key without a value is skipped", source_.name);
      break;
    case Kind::kResizeDb:
      if (!HasDatabase(record)) break;
      DatabaseOf(record).Expect(std::min(record.key_count, source_.bytes / kRecordBytesMin));
      break;
    case Kind::kSelectDb:
    case Kind::kNoEvict:
      break;
  }
  if (!error) return {};
  return persistence::RefusalOf(record, error.text(), std::string(HasDatabase(record) ? "" : kRaiseDatabases)).ToText();
}

store::Database& RdbApplier::DatabaseOf(const LoadedRecord& record) {
  const auto index = static_cast<int>(record.database);
  return is_staging() ? staged_->db(index) : keyspace_.db(index);
}

void RdbApplier::ApplyMetadata(const LoadedRecord& record, int64_t now_ms) {
  using Kind = persistence::RdbRecord::Kind;
  if (is_staging()) {
    staged_metadata_.push_back({record.kind, std::string(record.name), std::string(record.value)});
  } else if (record.kind == Kind::kFunction) {
    keyspace_.functions().Add(record.value);
  } else if (record.kind == Kind::kModuleAux) {
    ApplyModuleAux(record);
  } else {
    ApplyAux(record, now_ms);
  }
}

void RdbApplier::CommitStaged(int64_t now_ms) {
  staged_->Commit();
  staged_.reset();
  for (; !staged_metadata_.empty(); staged_metadata_.pop_front()) {
    const StagedMetadata& metadata = staged_metadata_.front();
    LoadedRecord record;
    record.kind = metadata.kind;
    record.name = metadata.name;
    record.value = metadata.value;
    ApplyMetadata(record, now_ms);
  }
}

void RdbApplier::ApplyAux(const LoadedRecord& record, int64_t now_ms) {
  const std::string_view name = record.name;
  const int64_t number = protocol::ParseInt64(record.value).value_or(0);
  if (name == "redis-ver") log::Notice("Loading RDB produced by version {}", record.value);
  if (name == "valkey-ver") loaded_.of_valkey = true;
  if (name == "ctime") log::Notice("RDB age {} seconds", number < now_ms / 1000 ? now_ms / 1000 - number : 0);
  if (name == "used-mem") {
    loaded_.saved_memory = static_cast<uint64_t>(number);
    log::Notice("RDB memory usage when created {:.2f} Mb", static_cast<double>(number) / (1 << 20));
  }
  if (name == "repl-id") loaded_.replication_id = record.value;
  if (name == "repl-offset") loaded_.replication_offset = number;
  if (name == "repl-stream-db") loaded_.stream_database = static_cast<int>(number);
  if (name == "cluster-slot-states") loaded_.slot_marks = record.value;
  if (name == kDerivedDataAux && keyspace_.derived_data() != nullptr) keyspace_.derived_data()->Load(record.value);
  if (name.starts_with(kSectionAuxPrefix)) keyspace_.section(name.substr(kSectionAuxPrefix.size())).Add(record.value);
}

void RdbApplier::ApplyModuleAux(const LoadedRecord& record) {
  const AuxLoader* loader = nullptr;
  for (const TypeDescriptor* type : types_)
    for (const AuxLoader& candidate : type->aux_loaders)
      if (candidate.name == record.name) loader = &candidate;
  ModuleAux aux;
  if (loader == nullptr || !aux.Read(record.value))
    return log::Warning("{}: data of the module {} is skipped", source_.name, record.name);
  if (const std::string reason = loader->load(aux.payload, aux.version, keyspace_); !reason.empty()) {
    log::Warning("{}: data of the module {} is skipped: {}", source_.name, record.name, reason);
    loaded_.skipped_definitions = reason;
  }
}

Error RdbApplier::ApplyEntry(LoadedRecord& record) {
  if (!record.error.empty()) return std::string(record.error);
  if (!HasDatabase(record)) return MissingDatabaseText(record.database, keyspace_.database_count());
  const bool expires = record.entry.expiry_ms != persistence::kNoExpiry;
  if (source_.expired_at_ms != 0 && expires && record.entry.expiry_ms <= source_.expired_at_ms) {
    DropExpired(record);
    return {};
  }
  store::Database& db = DatabaseOf(record);
  const uint64_t keys_before = db.size();
  const store::Expiry expiry = expires ? store::Expiry::AtMs(record.entry.expiry_ms) : store::Expiry::None();
  const bool stored = record.object == nullptr ? db.SetString(record.key, record.value, expiry)
                                               : db.SetObject(record.key, std::move(record.object), expiry);
  if (!stored) return "out of memory";
  if (present_ == PresentKeys::kRefuse && db.size() == keys_before) return "the key occurs twice";
  if (record.entry.idle_seconds) db.SetIdleSeconds(record.key, *record.entry.idle_seconds);
  if (record.entry.frequency) db.SetFrequency(record.key, *record.entry.frequency);
  keyspace_.EndCommand();
  ++loaded_.keys_loaded;
  return {};
}

void RdbApplier::DropExpired(LoadedRecord& record) {
  constexpr int64_t kCommandOverheadBytes = 40;
  if (record.object != nullptr) keyspace_.Discard(std::move(record.object));
  ++loaded_.keys_expired;
  if (loaded_.replication_id.empty()) return;
  loaded_.dropped.emplace_back(static_cast<int>(record.database), record.entry.key);
  dropped_bytes_ += static_cast<int64_t>(record.entry.key.size()) + kCommandOverheadBytes;
  if (dropped_bytes_ < config_.repl_backlog_size) return;
  loaded_.replication_id.clear();
  loaded_.dropped.clear();
}

void RdbApplier::End() {
  for (int db = 0; db < keyspace_.database_count(); ++db) keyspace_.db(db).Expect(0);
}

void RdbApplier::LogKeys() const {
  log::Notice("Done loading RDB, keys loaded: {}, keys expired: {}.", loaded_.keys_loaded, loaded_.keys_expired);
}

}  // namespace tessera
