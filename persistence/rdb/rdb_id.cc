#include "persistence/rdb/rdb_id.h"

#include <algorithm>

#include "fmt/format.h"
#include "persistence/crc64.h"
#include "persistence/rdb/rdb_reader.h"
#include "persistence/rdb/rdb_writer.h"

namespace tessera::persistence {
namespace {

constexpr uint64_t kRdbEndBytes = 4096;

std::string ReadRdbEnd(File& file, uint64_t offset) {
  std::string bytes(kRdbEndBytes, '\0');
  const Result<size_t> count = file.ReadAt(offset, bytes);
  bytes.resize(count.ok() ? *count : 0);
  return bytes;
}

}  // namespace

std::string ReadRdbId(File& file) {
  const std::string head = ReadRdbEnd(file, 0);
  RdbReader reader({.skim = true});
  reader.Feed(head);
  while (reader.Next() == RdbRead::kRecord && reader.record().kind == RdbRecord::Kind::kAux) {
    const std::string_view value = reader.record().value;
    const bool is_id = !value.empty() && value.find_first_not_of("0123456789abcdef") == std::string_view::npos;
    if (reader.record().name == kSnapshotIdAux && is_id) return std::string(value);
  }
  const Result<uint64_t> size = file.Size();
  const uint64_t bytes = size.ok() ? *size : 0;
  const std::string tail = ReadRdbEnd(file, bytes - std::min(bytes, kRdbEndBytes));
  // The checksum of bytes that end with their own checksum is always the same.
  const std::string_view checksum = std::string_view(tail).substr(tail.size() - std::min<size_t>(tail.size(), 8));
  return fmt::format("{}-{:016x}-{:016x}", bytes, Crc64(Crc64(1, tail), head), Crc64(0, checksum));
}

}  // namespace tessera::persistence
