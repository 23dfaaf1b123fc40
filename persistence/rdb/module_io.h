// The values of Redis's modules in RDB files and DUMP payloads. This layer knows their items, not what these mean.
//   value = module-id:length data          data as in module_data.h
//   module-id = name:9 characters of 6 bits, encoding version:10 bits
#pragma once

#include <cstdint>
#include <string>

#include "persistence/rdb/rdb_cursor.h"
#include "persistence/rdb/rdb_stream_reader.h"
#include "persistence/rdb/snapshot_visitor.h"

namespace tessera::persistence {

// A longer string reaches a visitor in pieces of this size, so that no step takes long or copies all of it.
inline constexpr uint64_t kModulePieceBytes = 64 << 10;

// `name` has nine characters of A-Z, a-z, 0-9, - and _.
uint64_t ModuleId(std::string_view name, int version);
inline int ModuleVersion(uint64_t module_id) { return static_cast<int>(module_id & 1023); }

class RdbModuleReader {
 public:
  explicit RdbModuleReader(const EntryHeader& header) : header_(header) {}
  // As RdbValueReader::Read. `bad` is set on kFailed.
  RdbStep Read(RdbCursor& cursor, SnapshotVisitor& visitor, RdbBad* bad);

 private:
  // Each of these consumes nothing unless it returns kOk.
  RdbGot ReadNext(RdbCursor& cursor, SnapshotVisitor& visitor);
  RdbGot ReadString(RdbCursor& cursor, SnapshotVisitor& visitor);
  RdbGot ReadPiece(RdbCursor& cursor, SnapshotVisitor& visitor);

  EntryHeader header_;
  bool begun_ = false, ended_ = false;
  uint64_t string_bytes_ = 0, string_read_ = 0;  // of a long string that is being read
  std::string scratch_;
};

}  // namespace tessera::persistence
