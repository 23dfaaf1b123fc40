#include "server/replication/rdb_loader.h"

#include <utility>

#include "server/config/config.h"
#include "server/config/options.h"
#include "server/execution/services.h"
#include "server/memory/tiering/tiering.h"
#include "server/values/types.h"

namespace tessera {
namespace {

constexpr size_t kLoadChunkBytes = 256 << 10;

uint64_t SizeOf(persistence::File& file) {
  const auto bytes = file.Size();
  return bytes.ok() ? *bytes : 0;
}

}  // namespace

RdbLoader::RdbLoader(Services& services, persistence::File& rdb, int64_t now_s)
    : start_s_(now_s),
      tiering_(services.tiering),
      pace_(services.config),
      applier_(services.config, services.types.list(), services.keyspace, pace_, PresentKeys::kRefuse),
      guard_(services, LoadGuard::Load::kSnapshotOfPrimary, SizeOf(rdb)),
      rdb_(rdb),
      reader_({.verify_checksum = services.config.rdbchecksum && !services.options.debug.skip_checksums}),
      records_(
          services.config, services.types.list(), services.keyspace,
          [this](ValueBuilder& values) { return Read(values); }, HasSecondProcessor()) {
  applier_.Begin({.name = "The primary's RDB", .bytes = SizeOf(rdb)});
}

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
        chunk_.resize(kLoadChunkBytes);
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

bool RdbLoader::Step(int64_t now_ms) {
  // It must not wait for a repair of the disk, because an election waits for a replica that loads.
  if (tiering_ != nullptr && tiering_->writes() == Tiering::Writes::kFail) {
    error_ = Tiering::kFailedWriteError;
    return false;
  }
  pace_.Begin(offset_);
  guard_.BeginSlice();
  while (!pace_.IsOver(offset_)) {
    LoadedRecord* const record = waiting_record_ != nullptr ? std::exchange(waiting_record_, nullptr) : records_.Next();
    if (record == nullptr) break;
    if (!guard_.HasRoomFor({.offset = bytes_loaded_, .bytes = record->bytes_to_copy()})) {
      waiting_record_ = record;
      error_ = guard_.error();
      return error_.empty();
    }
    if (const Error error = applier_.Apply(*record, now_ms)) {
      error_ = error.text();
      return false;
    }
    offset_ = record->end;
    bytes_loaded_ = record->input_end;
  }
  if (!records_.ended() || resting()) return true;
  error_ = read_error_;
  return false;
}

}  // namespace tessera
