// The data that modules write into Redis's files. Each item has a type, so a reader that does not know the module can
// skip it:
//   data     = (1 length | 2 length | 3 float32 | 4 float64 | 5 string)* 0
//   metadata = count:length (class:uint32le data)*     of a key (KEY_METADATA), in front of its type
//   class    = name:4 characters of 6 bits, version:5 bits, flags:3 bits
// Source: the files of Redis 8.8 with a module that attaches metadata to keys.
#pragma once

#include <cstdint>
#include <string>

#include "persistence/rdb/rdb_cursor.h"

namespace tessera::persistence {

// Passes over the next part of `data`; `end` when that was its 0.
RdbGot SkipModulePart(RdbCursor& cursor, bool* end);

// Passes over the metadata of a key, of which perhaps only a beginning is there yet.
class KeyMetadataSkipper {
 public:
  void Start() { *this = {}; }
  // kNeedMore: all whole parts were passed; go on from there when more has come.
  RdbGot Skip(RdbCursor& cursor);
  // A class that must not be ignored by who does not know it; empty when there is none.
  const std::string& needed() const { return needed_; }

 private:
  enum class Phase : uint8_t { kCount, kClass, kData };
  RdbGot Step(RdbCursor& cursor);

  Phase phase_ = Phase::kCount;
  uint64_t left_ = 0;  // classes
  std::string needed_;
};

}  // namespace tessera::persistence
