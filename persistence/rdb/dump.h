// DUMP payloads: a value as RDB files hold it (type, body), the RDB version (uint16le) and the CRC64 of all that.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/rdb/rdb_value_writer.h"
#include "persistence/rdb/snapshot_visitor.h"

namespace tessera::persistence {

// Makes one payload out of one value; header and Database are ignored.
//   DumpWriter dump(&payload, compress);  VisitTheValue(dump);  dump.Finish();
class DumpWriter final : public RdbValueWriter {
 public:
  // Appends to `out`, which must outlive the writer. Only Drain may remove bytes from it before Finish.
  DumpWriter(std::string* out, bool compress, FieldExpiryWords field_expiry = FieldExpiryWords::kRedis)
      : RdbValueWriter(out, compress, field_expiry, field_expiry == FieldExpiryWords::kRedis), begin_(out->size()) {}

  void Database(uint32_t, uint64_t, uint64_t) override {}
  void FunctionLibrary(std::string_view code);  // any number in place of a value: FUNCTION DUMP
  // Removes what was written so far from `out`, for a caller that has sent it.
  void Drain();
  void Finish();

 private:
  void Prefix(const EntryHeader&, uint8_t type) override { AppendByte(type); }
  void Appended(size_t) override {}

  size_t begin_;
  uint64_t drained_crc_ = 0;
};

// Of a payload that is whole: servers that read most of what DumpWriter writes may refuse it.
bool IsNewerThanWritten(std::string_view payload);
// About how long the string in a payload is after decompression, or nothing for another type. Nothing is checked.
std::optional<uint64_t> StringBytesIn(std::string_view payload);

enum class DumpRead {
  kOk,
  kBadFooter,        // too short, no such version or wrong checksum: "DUMP payload version or checksum are wrong"
  kBadData,          // "Bad data format"
  kUnsupportedType,  // a type that cannot be restored (unknown modules, later versions); `reason` names it
};
struct DumpResult {
  DumpRead read = DumpRead::kBadFooter;
  std::string reason;       // empty when kOk
  std::string_view remedy;  // of a newer server's type: what to do with the key on that server
};

// RESTORE. Hands the value of a payload that any version of Redis, Valkey or this program made to `visitor`, under
// `header`. Every length, count and order in it is checked, whatever sanitize-dump-payload says: it costs little. After
// anything but kOk the visitor may have seen the beginning of a value, to be thrown away. A string longer than
// `string_bytes_max` is bad data. Without `verify_checksum` the checksum may be any.
DumpResult ReadDump(std::string_view payload, const EntryHeader& header, SnapshotVisitor& visitor,
                    uint64_t string_bytes_max = 512u << 20, bool verify_checksum = true);

// FUNCTION RESTORE: appends the code of each library.
DumpRead ReadFunctionsDump(std::string_view payload, std::vector<std::string>* libraries, bool verify_checksum = true);

}  // namespace tessera::persistence
