#include "server/types/chunks.h"

#include <algorithm>
#include <array>
#include <utility>

#include "server/types/long_read.h"

namespace tessera {

Chunk ChunkedFilter::Next(int64_t cursor, uint64_t bytes_max) const {
  if (cursor == 0) return {1, header};
  uint64_t offset = static_cast<uint64_t>(cursor) - 1;
  for (const store::PagedBytes& layer : layers) {
    if (offset < layer.size()) {
      const uint64_t count = std::min(bytes_max, layer.size() - offset);
      return {cursor + static_cast<int64_t>(count), layer.Read(offset, count)};
    }
    offset -= layer.size();
  }
  return {};
}

uint64_t ChunkedFilter::LayerBytes() const {
  uint64_t bytes = 0;
  for (const store::PagedBytes& layer : layers) bytes += layer.size();
  return bytes;
}

void ReplyToScanDump(CommandContext& ctx, ChunkedFilter filter, int64_t cursor, DumpEnd end) {
  constexpr uint64_t kChunkBytes = 16 << 20, kLargeBytes = 1 << 20;
  const bool is_large = cursor > 0 && filter.LayerBytes() > static_cast<uint64_t>(cursor) + kLargeBytes;
  auto read = [filter = std::move(filter), cursor, end](protocol::ReplyWriter& reply) {
    const Chunk chunk = filter.header.empty() ? Chunk() : filter.Next(cursor, kChunkBytes);
    reply.Array(2);
    reply.Integer(chunk.cursor);
    chunk.cursor == 0 && end == DumpEnd::kNull ? reply.Null() : reply.Bulk(chunk.bytes);
  };
  is_large ? RunLongRead(ctx, std::make_shared<ByteBudget>(), std::move(read)) : read(ctx.reply);
}

ChunkError WriteChunk(std::span<store::PagedBytes* const> layers, int64_t cursor, std::string_view bytes) {
  if (cursor <= static_cast<int64_t>(bytes.size())) return ChunkError::kBadCursor;
  uint64_t offset = static_cast<uint64_t>(cursor) - 1 - bytes.size();
  for (store::PagedBytes* layer : layers) {
    if (offset < layer->size()) {
      if (bytes.size() > layer->size() - offset) return ChunkError::kTooLong;
      layer->Write(offset, bytes);
      return ChunkError::kNone;
    }
    offset -= layer->size();
  }
  return ChunkError::kPastTheEnd;
}

ModuleValue::CommandSteps SaveAsChunks(std::string_view command, std::string_view key, ChunkedFilter filter) {
  constexpr uint64_t kChunkBytes = 128 << 10;
  if (filter.LayerBytes() <= kChunkBytes) return nullptr;
  return [command, key, filter = std::move(filter), cursor = int64_t{0}](const ModuleValue::Emit& emit) mutable {
    const Chunk chunk = filter.Next(cursor, kChunkBytes);
    cursor = chunk.cursor;
    const std::string cursor_text = std::to_string(cursor);
    if (chunk.bytes.find_first_not_of('\0') != std::string::npos)
      emit(std::array<std::string_view, 4>{command, key, cursor_text, chunk.bytes});
    return cursor != 0;
  };
}

}  // namespace tessera
