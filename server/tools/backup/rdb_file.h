// Reading, writing and filtering the RDB files of a backup, in memory that does not depend on their size.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "persistence/files/file_system.h"
#include "persistence/rdb/null_visitor.h"
#include "persistence/rdb/rdb_reader.h"
#include "protocol/error.h"
#include "server/tools/backup/file_reader.h"

struct evp_md_ctx_st;  // of OpenSSL

namespace tessera::tools {

using persistence::RdbRecord;

class Sha256 {
 public:
  Sha256();
  void Add(std::string_view bytes);
  std::string Finish();  // in hexadecimal

 private:
  std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> context_;
};

struct WrittenFile {
  std::string path;
  std::string sha256 = {};
  uint64_t bytes = 0, keys = 0;
};

// Creates a file that only its owner can read. After a failure it writes nothing more, and Finish reports the error.
class FileWriter {
 public:
  explicit FileWriter(std::string path);
  bool Append(std::string_view bytes);
  // Syncs the file, and fills in all of `file` but its number of keys.
  Error Finish(WrittenFile& file);

 private:
  const std::string path_;
  std::unique_ptr<persistence::File> file_;
  persistence::Status status_;
  Sha256 sha256_;
  uint64_t bytes_ = 0;
};

inline bool IsKey(const RdbRecord& record) {
  return record.kind == RdbRecord::Kind::kString || record.kind == RdbRecord::Kind::kValue;
}

// For skimming. A backup also keeps the values of modules that only the server has.
struct AnyModule final : persistence::NullVisitor {
  bool KnowsModule(uint64_t /*module_id*/) const override { return true; }
};

struct RdbScan {
  persistence::SnapshotVisitor& values;
  std::function<Error(const persistence::RdbReader& reader)> on_record;  // an error ends the scan
  std::function<void(std::string_view bytes)> on_bytes = {};             // the whole file, in pieces
  bool skim = false;
};
Error ScanRdb(FileReader& file, const RdbScan& scan);

// Rewrites an uncompressed file with only the keys that `keep` accepts.
Error FilterRdb(WrittenFile& file, const std::function<bool(const RdbRecord&)>& keep);

}  // namespace tessera::tools
