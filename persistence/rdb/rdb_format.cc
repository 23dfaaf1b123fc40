#include "persistence/rdb/rdb_format.h"

namespace tessera::persistence {
namespace {

// Names of modules are kept as `count` characters of 6 bits each, above `unused` other bits.
std::string Characters(uint64_t packed, int count, int unused) {
  std::string name;
  for (int shift = unused + 6 * (count - 1); shift >= unused; shift -= 6)
    name += kModuleNameCharacters[(packed >> shift) & 63];
  return name;
}

}  // namespace

std::optional<RdbDialect> RdbDialectOf(uint64_t version) {
  constexpr uint64_t kValkeyVersionMax = 999;  // its header has three digits
  if (version < 1 || version > kValkeyVersionMax) return std::nullopt;
  return version < kRdbVersionValkey ? RdbDialect::kRedis : RdbDialect::kValkey;
}

bool IsNewerRdbVersion(RdbDialect dialect, uint64_t version) {
  const uint64_t newest_known = dialect == RdbDialect::kRedis ? kRdbVersionWithArrays : kRdbVersionValkey;
  return version > newest_known;
}

uint8_t RdbTypeOf(RdbDialect dialect, uint8_t number) {
  constexpr uint8_t kSharedMax = kRdbTypeStream3;
  return dialect == RdbDialect::kValkey && number > kSharedMax ? number | kRdbTypeOfValkey : number;
}

std::string_view RdbTypeName(uint8_t type) {
  switch (type) {
    case 0:
      return "string";
    case 1:
      return "list";
    case 2:
      return "set";
    case kRdbTypeSetListpackExpiry:
    case kRdbTypeSetExpiry:
      return "set with member expiries";
    case 3:
      return "sorted set with text scores";
    case 4:
      return "hash";
    case 5:
      return "sorted set";
    case 6:
      return "module value before its release";
    case 7:
      return "module value";
    case 9:
      return "hash as zipmap";
    case 10:
      return "list as ziplist";
    case 11:
      return "set of integers";
    case 12:
      return "sorted set as ziplist";
    case 13:
      return "hash as ziplist";
    case 14:
      return "list as quicklist";
    case 15:
      return "stream";
    case 16:
      return "hash as listpack";
    case 17:
      return "sorted set as listpack";
    case 18:
      return "list as quicklist of listpacks";
    case 19:
      return "stream of the second kind";
    case 20:
      return "set as listpack";
    case 21:
      return "stream of the third kind";
    case 22:
    case 24:
    case kRdbTypeHashExpiryValkey:
      return "hash with field expiries";
    case 23:
    case 25:
      return "hash with field expiries as listpack";
    case 26:
      return "stream of the fourth kind";
    case 27:
      return "stream of the fifth kind";
    case 28:
      return "array";
    case 29:
    case 30:
    case 31:
    case 32:
      return "hash with a template";
  }
  return {};
}

UnsupportedRdbType DescribeUnsupportedType(uint8_t type) {
  switch (type) {
    case 33:
      return {"a Roaring bitmap", "copy its bits to a string with bitmap-default-roaring off, or delete it"};
    case 36:
      return {"a GCRA rate limiter", "delete it"};
    case kRdbTypeOfValkey | 23:
      return {"a path hash", "copy its paths to ordinary hashes, or delete it"};
  }
  return {"a value of a newer type", "copy its contents to a key of another type, or delete it"};
}

std::string RdbModuleName(uint64_t module_id) { return Characters(module_id, 9, 10); }

std::string RdbMetadataClassName(uint64_t metadata_class) { return Characters(metadata_class, 4, 8); }

}  // namespace tessera::persistence
