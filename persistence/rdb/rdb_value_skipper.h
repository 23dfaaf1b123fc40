// Finds the end of a value in an RDB file without decoding it. Checking whether a file is readable therefore costs only
// the reading of lengths. The grammars are in rdb_format.h and rdb_stream.h.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "persistence/rdb/rdb_cursor.h"

namespace tessera::persistence {

class RdbValueSkipper {
 public:
  // A new value, of a type that RdbValueReader knows and TemplateHashReader does not read.
  void Start(uint8_t type);
  // Goes on from the cursor, which is at the value's body or where the previous call left it, perhaps in other bytes.
  // kOk: it is behind the value now. kNeedMore: all that could be passed is.
  RdbGot Skip(RdbCursor& cursor);

 private:
  // A part of the grammar that is there `left` more times.
  struct Loop {
    size_t begin;
    uint64_t left;
  };
  RdbGot Step(RdbCursor& cursor);
  void EndOfRound();

  std::string_view grammar_;
  size_t at_ = 0;       // in the grammar
  uint64_t bytes_ = 0;  // to be passed before anything else
  std::vector<Loop> loops_;
};

}  // namespace tessera::persistence
