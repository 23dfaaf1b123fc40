// Numbers of the RDB format, shared by writer and reader.
//
//   file   = ("REDIS" version(4 digits) | "VALKEY" version(3 digits)) record* EOF
//            crc64(8 bytes little endian, from version 5, 0 = not computed)
//   record = AUX string string | SELECTDB length | RESIZEDB length length | FUNCTION2 string | MODULE_AUX ...
//          | [EXPIRETIME_MS int64le | EXPIRETIME int32le] [IDLE length | FREQ byte] [KEY_METADATA ...] type key:string
//          value | SLOT_IMPORT name:string count:length (first:length last:length)*     only Valkey
//          | HASH_TEMPLATE ... | NO_EVICT before a key's type, without a body           only Redis
//   Valkey may compress the whole file, see rdb_decompressor.h.
//   module_data.h describes the records of modules (MODULE_AUX, KEY_METADATA).
//   length = 00xxxxxx | 01xxxxxx byte | 10000000 uint32be | 10000001 uint64be
//   string = length bytes | 11000000 int8 | 11000001 int16le | 11000010 int32le
//          | 11000011 compressed-length:length length:length LZF bytes
//
// Values by type ("blob" is a string whose bytes have a format of their own, see listpack.h and packed_reader.h):
//   1 list, 2 set          count:length string*
//   3 sorted set           count:length (string text-score)*      text-score = byte text | 253 NaN | 254 inf | 255 -inf
//   4 hash                 count:length (field:string value:string)*
//   5 sorted set           count:length (string float64le)*
//   7 module value         see module_io.h
//   9 zipmap, 10 12 13 ziplist, 11 intset, 16 17 20 listpack: one blob
//   14 list                count:length ziplist-blob*
//   18 list                count:length (1 string | 2 listpack-blob)*
//   15 19 21 26 27 stream  see rdb_stream.h
//   28 array               see rdb_array.h
//   29 to 32 hash          see rdb_hash_template.h
//   24 hash, field expiry  min-expiry:int64le count:length (ttl:length field:string value:string)*
//                          the field expires at min-expiry + ttl - 1 (unix ms), never when ttl is 0
//   22 as 24 without min-expiry, ttl is the unix time in ms
//   25 hash, field expiry  min-expiry:int64le listpack-blob of (field, value, unix time in ms or 0)
//   23 as 25 without min-expiry
//   34, 35 set, member expiry: as 25 and 24, without the values
//   22 of Valkey           count:length (field:string value:string expiry:int64le)*     unix ms, -1 = never
//
// Source: the files that Redis 2.x to 8.8 and Valkey 7.2 to 9.1 write, and the documents of Redis 8.12 and Valkey 9.2.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace tessera::persistence {

inline constexpr std::string_view kRdbMagic = "REDIS";
inline constexpr std::string_view kRdbMagicValkey = "VALKEY";
inline constexpr size_t kRdbHeaderBytes = 9;            // of either
inline constexpr int kRdbVersionWritten = 10;           // Redis 7.0; 7.2 and 7.4 read it too, but for ...
inline constexpr int kRdbVersionWithFieldExpiry = 12;   // ... hashes with field expiries: Redis 7.4,
inline constexpr int kRdbVersionWithProducers = 13;     // ... streams that remember producers: Redis 8.6,
inline constexpr int kRdbVersionWithArrays = 14;        // ... and arrays: Redis 8.8
inline constexpr int kRdbVersionWithTemplates = 15;     // Redis 8.10; never written here
inline constexpr int kRdbVersionWithMemberExpiry = 17;  // Redis 8.12; written only if a set has an expiring member
inline constexpr int kRdbVersionValkey = 80;            // Valkey 9.0 and 9.1; before them it wrote what Redis 7.2 does
inline constexpr int kRdbVersionWithChecksum = 5;

// Since they parted, Redis and Valkey give numbers of their own to what is new: one number may mean two things.
enum class RdbDialect : uint8_t { kRedis, kValkey };
// The dialect of a DUMP payload, which has a version but no magic; nothing if no server can have that version.
std::optional<RdbDialect> RdbDialectOf(uint64_t version);
// Whether the version is later than any that Tessera writes. An unknown type is then a new feature, not damage.
bool IsNewerRdbVersion(RdbDialect dialect, uint64_t version);

enum RdbOpcode : uint8_t {
  kRdbNoEvict = 241,       // in Redis's dialect
  kRdbHashTemplate = 242,  // in Redis's
  kRdbCommand = 242,       // in Valkey's
  kRdbKeyMetadata = 243,   // in Redis's
  kRdbSlotImport = 243,    // in Valkey's
  kRdbSlotInfo = 244,
  kRdbFunction2 = 245,
  kRdbFunctionPreGa = 246,
  kRdbModuleAux = 247,
  kRdbIdle = 248,
  kRdbFreq = 249,
  kRdbAux = 250,
  kRdbResizeDb = 251,
  kRdbExpireMs = 252,
  kRdbExpireSeconds = 253,
  kRdbSelectDb = 254,
  kRdbEof = 255,
};

enum RdbType : uint8_t {
  kRdbTypeString = 0,
  kRdbTypeList = 1,
  kRdbTypeSet = 2,
  kRdbTypeZsetText = 3,
  kRdbTypeHash = 4,
  kRdbTypeZset = 5,
  kRdbTypeModulePreGa = 6,
  kRdbTypeModule = 7,
  kRdbTypeHashZipmap = 9,
  kRdbTypeListZiplist = 10,
  kRdbTypeSetIntset = 11,
  kRdbTypeZsetZiplist = 12,
  kRdbTypeHashZiplist = 13,
  kRdbTypeListQuicklist = 14,
  kRdbTypeStream1 = 15,
  kRdbTypeHashListpack = 16,
  kRdbTypeZsetListpack = 17,
  kRdbTypeListQuicklist2 = 18,
  kRdbTypeStream2 = 19,
  kRdbTypeSetListpack = 20,
  kRdbTypeStream3 = 21,
  kRdbTypeHashExpiryPreGa = 22,
  kRdbTypeHashListpackExpiryPreGa = 23,
  kRdbTypeHashExpiry = 24,
  kRdbTypeHashListpackExpiry = 25,
  kRdbTypeStream4 = 26,
  kRdbTypeStream5 = 27,
  kRdbTypeArray = 28,
  kRdbTypeHashNamesListpack = 29,
  kRdbTypeHashTemplateListpack = 30,
  kRdbTypeHashNamesStrings = 31,
  kRdbTypeHashTemplateStrings = 32,
  kRdbTypeSetListpackExpiry = 34,
  kRdbTypeSetExpiry = 35,
  kRdbTypeOfValkey = 0x80,  // added to the numbers that mean something else there
  kRdbTypeHashExpiryValkey = kRdbTypeOfValkey | 22,
};
// The type that a number in a file stands for, and back.
uint8_t RdbTypeOf(RdbDialect dialect, uint8_t number);
inline uint8_t RdbTypeNumber(uint8_t type) { return type & ~kRdbTypeOfValkey; }

// "list (quicklist 2)" and the like; empty when the number is no type.
std::string_view RdbTypeName(uint8_t type);
// A type that Tessera cannot store: what it is ("a path hash"), and what to do with a key of it on the other server.
struct UnsupportedRdbType {
  std::string_view what, remedy;
};
UnsupportedRdbType DescribeUnsupportedType(uint8_t type);
inline constexpr std::string_view kModuleNameCharacters =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
// Of the module behind a module id: 9 characters of 6 bits each, above 10 bits of a version.
std::string RdbModuleName(uint64_t module_id);
// Of a class of metadata that a module attaches to keys: 4 such characters above 8 other bits.
std::string RdbMetadataClassName(uint64_t metadata_class);

}  // namespace tessera::persistence
