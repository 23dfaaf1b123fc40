// Arrays in RDB values, and the part of RdbValueReader that reads them:
//   array   = count:length (0 | 1 last-inserted:length) element*       indexes ascend, the last possible one is 2^64-2
//   element = index:length (0 string | 1 int64le | 2 float64le | 3 string of up to 7 bytes, never compressed)
#pragma once

#include <cstdint>
#include <string>

#include "persistence/rdb/rdb_cursor.h"
#include "persistence/rdb/rdb_stream_reader.h"
#include "persistence/rdb/snapshot_visitor.h"

namespace tessera::persistence {

enum RdbArrayElement : uint8_t { kElementString, kElementInteger, kElementDouble, kElementShortString };
inline constexpr size_t kShortElementBytesMax = 7;
// Redis keeps no larger ones as numbers.
inline constexpr int64_t kElementIntegerMax = (int64_t{1} << 61) - 1;

// The count and, if there is one, the cursor.
RdbGot ReadArrayHead(RdbCursor& cursor, ArrayInfo* info);

class RdbArrayReader {
 public:
  explicit RdbArrayReader(const EntryHeader& header) : header_(header) {}
  // As RdbValueReader::Read; `bad` is set by kFailed.
  RdbStep Read(RdbCursor& cursor, SnapshotVisitor& visitor, RdbBad* bad);

 private:
  RdbGot ReadElement(RdbCursor& cursor, SnapshotVisitor& visitor);

  EntryHeader header_;
  bool begun_ = false;
  uint64_t left_ = 0;
  uint64_t next_ = 0;  // the lowest index that may come
  std::string scratch_;
};

}  // namespace tessera::persistence
