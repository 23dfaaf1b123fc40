// SCANDUMP and LOADCHUNK of Bloom and cuckoo filters. The first chunk is a header, with cursor 1. The others are the
// bytes of the layers, and their cursor is 1 plus the number of such bytes up to the end of the chunk.
#pragma once

#include <cstdint>
#include <cstring>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/store/paged_bytes.h"
#include "server/values/type_descriptor.h"

namespace tessera {

inline constexpr uint64_t kScanDumpChunkBytes = 16 << 20;

struct Chunk {
  int64_t cursor = 0;  // 0 after the last chunk
  std::string bytes;
};

// What SCANDUMP reads. It shares the filter's memory.
struct ChunkedFilter {
  // The chunk that follows `cursor`. Cursor 0 gives the header.
  Chunk Next(int64_t cursor, uint64_t bytes_max) const;

  std::string header;
  std::vector<store::PagedBytes> layers;
};

enum class ChunkError : uint8_t { kNone, kBadCursor, kPastTheEnd, kTooLong };
ChunkError WriteChunk(std::span<store::PagedBytes* const> layers, int64_t cursor, std::string_view bytes);

// For ModuleValue::SaveAsCommands. With LOADCHUNK, the receiver of a large filter needs neither a second copy nor one
// long step. Returns null for a small filter.
ModuleValue::CommandSteps SaveAsChunks(std::string_view command, std::string_view key, ChunkedFilter filter);

// Redis's headers are packed little-endian structs.
template <typename T>
void AppendStruct(const T& value, std::string& out) {
  out.append(reinterpret_cast<const char*>(&value), sizeof value);
}

// `bytes` must be long enough.
template <typename T>
T TakeStruct(std::string_view& bytes) {
  T value;
  std::memcpy(&value, bytes.data(), sizeof value);
  bytes.remove_prefix(sizeof value);
  return value;
}

}  // namespace tessera
