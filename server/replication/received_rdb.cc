#include "server/replication/received_rdb.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "persistence/files/posix_file_system.h"
#include "protocol/number.h"
#include "server/durability/missing_database.h"
#include "server/values/types.h"

namespace tessera {
namespace {

constexpr size_t kEndMarkBytes = 40;

}  // namespace

ReceivedRdb::ReceivedRdb(persistence::FileSystem& files, Options options)
    : files_(files),
      options_(std::move(options)),
      reader_({.verify_checksum = options_.verify_checksum, .skim = true}) {}

ReceivedRdb::~ReceivedRdb() {
  if (file_ == nullptr || in_memory()) return;
  file_.reset();
  (void)files_.Remove(options_.path).ok();
}

bool ReceivedRdb::Fail(std::string why) {
  error_ = std::move(why);
  return false;
}

bool ReceivedRdb::Refuse(const persistence::RdbError& why) {
  unreadable_ = true;
  return Fail(why.ToText());
}

bool ReceivedRdb::Begin(std::string_view head) {
  if (head.starts_with('-')) return Fail(fmt::format("MASTER aborted replication with an error: {}", head.substr(1)));
  if (!head.starts_with('$')) {
    return Fail(
        fmt::format("Bad protocol from MASTER, the first byte is not '$' (we received '{}'), are you sure the host and "
                    "port are right?",
                    head));
  }
  head.remove_prefix(1);
  if (head.starts_with("EOF:")) {
    end_mark_ = head.substr(4);
    if (end_mark_.size() != kEndMarkBytes) return Fail("bad end mark of a diskless RDB");
  } else if (const auto length = protocol::ParseInt64(head); length && *length >= 0) {
    total_ = static_cast<uint64_t>(*length);
  } else {
    return Fail(fmt::format("bad RDB length '{}'", head));
  }
  auto file =
      in_memory() ? persistence::CreateMemoryFile() : files_.Open(options_.path, persistence::OpenMode::kCreate);
  if (!file.ok()) return Fail(file.status().text());
  file_ = std::move(*file);
  return true;
}

size_t ReceivedRdb::Receive(std::string_view bytes) {
  if (!diskless()) bytes = bytes.substr(0, total_ - read_);
  if (auto status = file_->Append(bytes); !status.ok()) return Fail(status.text()), 0;
  read_ += bytes.size();
  if (!Skim(bytes)) return 0;
  if (diskless()) {
    // The mark is the last bytes of the RDB. It may have arrived in pieces.
    tail_.append(bytes.substr(bytes.size() > kEndMarkBytes ? bytes.size() - kEndMarkBytes : 0));
    if (tail_.size() > kEndMarkBytes) tail_.erase(0, tail_.size() - kEndMarkBytes);
    complete_ = tail_ == end_mark_;
    if (complete_) {
      read_ -= kEndMarkBytes;
      if (auto status = file_->Truncate(read_); !status.ok()) return Fail(status.text()), 0;
    }
  } else {
    complete_ = read_ == total_;
  }
  if (complete_ && !read_to_end_) return Refuse(reader_.CutShort()), 0;
  return bytes.size();
}

bool ReceivedRdb::Skim(std::string_view bytes) {
  if (read_to_end_) return true;  // as Redis, which does not look at what follows
  reader_.Feed(bytes);
  ValueChecker values(options_.types);
  while (true) {
    switch (reader_.Next(&values)) {
      case persistence::RdbRead::kRecord:
        if (!CheckRecord()) return false;
        continue;
      case persistence::RdbRead::kNeedMore:
        return true;
      case persistence::RdbRead::kError:
        return Refuse(reader_.error());
      case persistence::RdbRead::kEnd:
        read_to_end_ = true;
        return true;
    }
  }
}

bool ReceivedRdb::CheckRecord() {
  using Kind = persistence::RdbRecord::Kind;
  const persistence::RdbRecord& record = reader_.record();
  const auto missing = [&](int64_t database) {
    return database < options_.databases ? std::string() : MissingDatabaseText(database, options_.databases);
  };
  if (record.kind == Kind::kValue) {
    if (std::string why = missing(record.database); !why.empty())
      return Refuse(persistence::RefusalOf(reader_.record(), why, std::string(kRaiseDatabases)));
  } else if (record.kind == Kind::kAux && record.name == "repl-stream-db") {
    // The database in which the stream continues after the RDB.
    if (std::string why = missing(protocol::ParseInt64(record.value).value_or(0)); !why.empty())
      return Refuse({record.offset, std::move(why), std::string(kRaiseDatabases)});
  }
  return true;
}

}  // namespace tessera
