#include "server/replication/rdb_loader.h"

#include <utility>

#include "protocol/number.h"
#include "server/config/config.h"
#include "server/config/options.h"
#include "server/durability/loader.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

constexpr size_t kChunkBytes = 256 << 10;

uint64_t SizeOf(persistence::File& file) {
  const auto bytes = file.Size();
  return bytes.ok() ? *bytes : 0;
}

}  // namespace

RdbLoader::RdbLoader(config::Options& options, store::Keyspace& keyspace, persistence::File& rdb, int64_t now_s)
    : keyspace_(keyspace),
      rdb_bytes_(SizeOf(rdb)),
      start_s_(now_s),
      pace_(options.config()),
      rdb_(rdb),
      reader_({.verify_checksum = options.config().rdbchecksum && !options.debug.skip_checksums}),
      records_(
          options.config(), keyspace, [this](ValueBuilder& values) { return Read(values); }, HasSecondProcessor()) {}

const persistence::RdbReader* RdbLoader::Read(ValueBuilder& values) {
  const auto fail = [this](std::string why) {
    read_error_ = std::move(why);
    return nullptr;
  };
  while (true) {
    switch (reader_.Next(&values)) {
      case persistence::RdbRead::kRecord:
        return &reader_;
      case persistence::RdbRead::kNeedMore: {
        chunk_.resize(kChunkBytes);
        const auto count = rdb_.ReadAt(read_, chunk_);
        if (!count.ok()) return fail(count.status().text());
        if (*count == 0) return fail(reader_.CutShort().ToText());
        reader_.Feed(std::string_view(chunk_).substr(0, *count));
        read_ += *count;
        continue;
      }
      case persistence::RdbRead::kError:
        return fail(reader_.error().ToText());
      case persistence::RdbRead::kEnd:
        return nullptr;
    }
  }
}

bool RdbLoader::Refuse(const LoadedRecord& record, std::string_view why) {
  error_ = persistence::RefusalOf(record, why).ToText();
  return false;
}

bool RdbLoader::Step(int64_t now_ms) {
  pace_.Begin(offset_);
  while (!pace_.IsOver(offset_)) {
    LoadedRecord* const record = records_.Next();
    if (record == nullptr) break;
    if (!Apply(*record, now_ms)) return false;
    offset_ = record->end;
    bytes_loaded_ = record->input_end;
  }
  if (!records_.ended() || resting()) return true;
  error_ = read_error_;
  if (!error_.empty()) return false;
  ExpectNoMoreKeys(keyspace_);
  LogLoadedKeys(keys_loaded_, 0);
  return false;
}

bool RdbLoader::Apply(LoadedRecord& record, int64_t now_ms) {
  using Kind = persistence::RdbRecord::Kind;
  switch (record.kind) {
    case Kind::kAux: {
      LogRdbHeader(record, start_s_);
      const int64_t number = protocol::ParseInt64(record.value).value_or(0);
      if (record.name == "repl-stream-db") stream_database_ = static_cast<int>(number);
      if (record.name == "cluster-slot-states") slot_marks_ = record.value;
      if (record.name == "used-mem") saved_memory_ = static_cast<uint64_t>(number);
      return true;
    }
    case Kind::kValuePart:
      return record.error.empty() || Refuse(record, record.error);
    case Kind::kFunction:
      keyspace_.AddFunctionLibrary(record.value);
      return true;
    case Kind::kString:
    case Kind::kValue: {
      bool expired;
      // Replicas keep expired keys until the primary says otherwise.
      if (const Error error = ApplyRdbEntry(keyspace_, record, now_ms, false, PresentKeys::kRefuse, &expired))
        return Refuse(record, error.text());
      ++keys_loaded_;
      pace_.CountKey();
      return true;
    }
    case Kind::kResizeDb:
      ExpectKeys(keyspace_, record, rdb_bytes_);
      return true;
    case Kind::kSelectDb:
    case Kind::kNoValue:
    case Kind::kModuleAux:
    case Kind::kNoEvict:
      return true;
  }
  return true;
}

}  // namespace tessera
