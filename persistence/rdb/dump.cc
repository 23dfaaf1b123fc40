#include "persistence/rdb/dump.h"

#include <algorithm>

#include "fmt/format.h"
#include "persistence/crc64.h"
#include "persistence/rdb/module_data.h"
#include "persistence/rdb/rdb_cursor.h"
#include "persistence/rdb/rdb_format.h"
#include "persistence/rdb/rdb_value_reader.h"

namespace tessera::persistence {
namespace {

constexpr size_t kFooterBytes = 2 + kCrc64Bytes;
constexpr uint64_t kLibraryBytesMax = 512u << 20;  // decompressed

struct Origin {
  RdbDialect dialect = RdbDialect::kRedis;
  bool is_newer = false;
};

// Checks the footer. Returns an error, or the body before the footer and its vendor.
std::string CheckFooter(std::string_view payload, bool verify_checksum, std::string_view* body,
                        Origin* origin = nullptr) {
  if (payload.size() < kFooterBytes) return "shorter than its footer";
  *body = payload.substr(0, payload.size() - kFooterBytes);
  RdbCursor footer(payload, body->size(), 0);
  uint64_t version, stored;
  static_cast<void>(footer.LittleEndian(2, &version));
  static_cast<void>(footer.LittleEndian(kCrc64Bytes, &stored));
  const std::optional<RdbDialect> whose = RdbDialectOf(version);
  if (!whose) return fmt::format("format version {}", version);
  if (origin != nullptr) *origin = {*whose, IsNewerRdbVersion(*whose, version)};
  // Redis 8.10 replicates HIMPORT as a RESTORE without a checksum, and migration tools forward it as clients.
  if (stored == 0 && *whose == RdbDialect::kRedis && version >= kRdbVersionWithTemplates) return {};
  if (verify_checksum && stored != Crc64(0, payload.substr(0, payload.size() - kCrc64Bytes))) return "wrong checksum";
  return {};
}

}  // namespace

void DumpWriter::FunctionLibrary(std::string_view code) {
  AppendByte(kRdbFunction2);
  AppendString(code);
}

void DumpWriter::Drain() {
  drained_crc_ = Crc64(drained_crc_, std::string_view(out()).substr(begin_));
  out().resize(begin_);
}

void DumpWriter::Finish() {
  AppendLittleEndian(static_cast<uint64_t>(std::max(version(), kRdbVersionWritten)), 2);
  AppendLittleEndian(Crc64(drained_crc_, std::string_view(out()).substr(begin_)), kCrc64Bytes);
}

bool IsNewerThanWritten(std::string_view payload) {
  uint64_t version = 0;
  RdbCursor footer(payload, payload.size() - kFooterBytes, 0);
  static_cast<void>(footer.LittleEndian(2, &version));
  return version > kRdbVersionWritten;
}

std::optional<uint64_t> StringBytesIn(std::string_view payload) {
  constexpr std::string_view kCompressedString("\0\xc3", 2);
  if (!payload.starts_with(kCompressedString[0])) return std::nullopt;
  if (!payload.starts_with(kCompressedString)) return payload.size();
  RdbCursor cursor(payload, kCompressedString.size(), 0);
  uint64_t compressed = 0, length = 0;
  const bool is_read = cursor.Length(&compressed) == RdbGot::kOk && cursor.Length(&length) == RdbGot::kOk;
  return is_read ? std::min<uint64_t>(length, UINT32_MAX) : 0;
}

DumpRead ReadFunctionsDump(std::string_view payload, std::vector<std::string>* libraries, bool verify_checksum) {
  std::string_view body;
  if (!CheckFooter(payload, verify_checksum, &body).empty()) return DumpRead::kBadFooter;
  RdbCursor cursor(body, 0, kLibraryBytesMax);
  while (cursor.position() < body.size()) {
    uint8_t opcode;
    RdbString string;
    std::string scratch;
    std::string_view code;
    if (cursor.Byte(&opcode) != RdbGot::kOk || opcode != kRdbFunction2) return DumpRead::kBadData;
    if (cursor.String(&string) != RdbGot::kOk || !RdbCursor::Decode(string, &scratch, &code)) return DumpRead::kBadData;
    libraries->emplace_back(code);
  }
  return DumpRead::kOk;
}

DumpResult ReadDump(std::string_view payload, const EntryHeader& header, SnapshotVisitor& visitor,
                    uint64_t string_bytes_max, bool verify_checksum) {
  std::string_view body;
  Origin origin;
  if (std::string fault = CheckFooter(payload, verify_checksum, &body, &origin); !fault.empty())
    return {DumpRead::kBadFooter, std::move(fault)};
  RdbCursor cursor(body, 0, string_bytes_max);
  uint8_t type;
  if (cursor.Byte(&type) != RdbGot::kOk) return {DumpRead::kBadData, "no value"};
  if (type == kRdbKeyMetadata && origin.dialect == RdbDialect::kRedis) {
    KeyMetadataSkipper metadata;
    if (metadata.Skip(cursor) != RdbGot::kOk || cursor.Byte(&type) != RdbGot::kOk)
      return {DumpRead::kBadData, "the metadata of its key is broken"};
    if (!metadata.needed().empty())
      return {DumpRead::kUnsupportedType, fmt::format("metadata of the class {} of a module", metadata.needed())};
  }
  type = RdbTypeOf(origin.dialect, type);
  uint64_t module = 0;
  const bool named = type == kRdbTypeModule && RdbCursor(cursor).Length(&module) == RdbGot::kOk;
  const bool known = RdbValueReader::Knows(type) || (named && visitor.KnowsModule(module));
  if (!known && (type == kRdbTypeModule || type == kRdbTypeModulePreGa)) {
    return {DumpRead::kUnsupportedType,
            named ? fmt::format("a value of the module {}", RdbModuleName(module)) : std::string(RdbTypeName(type))};
  }
  if (!known && origin.is_newer) {
    const UnsupportedRdbType unsupported = DescribeUnsupportedType(type);
    return {DumpRead::kUnsupportedType, fmt::format("{} (type {})", unsupported.what, RdbTypeNumber(type)),
            unsupported.remedy};
  }
  if (!known) return {DumpRead::kBadData, fmt::format("unknown type {}", RdbTypeNumber(type))};
  RdbValueReader reader;
  reader.Start(type, header);
  while (true) {
    switch (reader.Read(cursor, visitor)) {
      case RdbStep::kPart:
        continue;
      case RdbStep::kNeedMore:
        return {DumpRead::kBadData, "the value is truncated"};
      case RdbStep::kNoValue:
        return {DumpRead::kBadData, "the value has no elements"};
      case RdbStep::kFailed:
        return {DumpRead::kBadData, reader.bad_reason()};
      case RdbStep::kDone:
        break;
    }
    if (cursor.position() != body.size()) return {DumpRead::kBadData, "bytes follow the value"};
    return {DumpRead::kOk, {}};
  }
}

}  // namespace tessera::persistence
