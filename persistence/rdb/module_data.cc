#include "persistence/rdb/module_data.h"

#include "fmt/format.h"
#include "persistence/rdb/rdb_format.h"

namespace tessera::persistence {
namespace {

enum ModulePart : uint8_t {
  kEnd = 0,
  kSigned = 1,
  kUnsigned = 2,
  kFloat = 3,
  kDouble = 4,
  kString = 5,
};

constexpr uint64_t kMayBeIgnored = 1;  // of the flags of a class

}  // namespace

RdbGot SkipModulePart(RdbCursor& cursor, bool* end) {
  const size_t begin = cursor.position();
  uint64_t part, number;
  RdbString string;
  if (RdbGot got = cursor.Length(&part); got != RdbGot::kOk) return got;
  *end = part == kEnd;
  switch (part) {
    case kEnd:
      return RdbGot::kOk;
    case kSigned:
    case kUnsigned:
      return cursor.Length(&number);
    case kFloat:
      return cursor.Skip(4);
    case kDouble:
      return cursor.Skip(8);
    case kString:
      return cursor.String(&string);
  }
  return cursor.Bad(begin, fmt::format("unknown kind of module data {}", part));
}

RdbGot KeyMetadataSkipper::Skip(RdbCursor& cursor) {
  while (phase_ == Phase::kCount || left_ > 0) {
    const size_t begin = cursor.position();
    if (RdbGot got = Step(cursor); got != RdbGot::kOk) {
      cursor.Seek(begin);
      return got;
    }
  }
  return RdbGot::kOk;
}

RdbGot KeyMetadataSkipper::Step(RdbCursor& cursor) {
  uint64_t metadata_class;
  bool end = false;
  switch (phase_) {
    case Phase::kCount:
      if (RdbGot got = cursor.Length(&left_); got != RdbGot::kOk) return got;
      phase_ = Phase::kClass;
      break;
    case Phase::kClass:
      if (RdbGot got = cursor.LittleEndian(4, &metadata_class); got != RdbGot::kOk) return got;
      if ((metadata_class & kMayBeIgnored) == 0) needed_ = RdbMetadataClassName(metadata_class);
      phase_ = Phase::kData;
      break;
    case Phase::kData:
      if (RdbGot got = SkipModulePart(cursor, &end); got != RdbGot::kOk) return got;
      if (end) {
        --left_;
        phase_ = Phase::kClass;
      }
      break;
  }
  return RdbGot::kOk;
}

}  // namespace tessera::persistence
