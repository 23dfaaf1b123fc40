#include "server/types/bloom/codec.h"

#include <vector>

#include "server/base/struct_bytes.h"

namespace tessera::bloom {
namespace {

struct [[gnu::packed]] ChunkHeader {
  uint64_t items;
  uint32_t layers, flags, expansion;
};

struct [[gnu::packed]] ChunkLayer {
  uint64_t bytes, bits, items;
  double error_rate, bits_per_item;
  uint32_t hashes;
  uint64_t capacity;
  uint8_t log2_bits;
};

std::string HeaderOf(const Filter& filter) {
  std::string out;
  AppendStruct(ChunkHeader{filter.items, static_cast<uint32_t>(filter.layers.size()),
                           static_cast<uint32_t>(filter.flags), static_cast<uint32_t>(filter.expansion)},
               out);
  for (const Layer& layer : filter.layers)
    AppendStruct(ChunkLayer{layer.bitmap.size(), layer.bits, layer.items, layer.error_rate, layer.bits_per_item,
                            static_cast<uint32_t>(layer.hashes), layer.capacity, static_cast<uint8_t>(layer.log2_bits)},
                 out);
  return out;
}

}  // namespace

size_t Value::MemoryBytes() const {
  size_t bytes = sizeof(*this);
  for (const Layer& layer : filter.layers) bytes += sizeof layer + layer.bitmap.MemoryBytes();
  return bytes;
}

size_t Value::FreeEffort() const {
  size_t effort = 1;
  for (const Layer& layer : filter.layers) effort += layer.bitmap.FreeEffort();
  return effort;
}

void Value::RelocateParts(store::Relocator& relocator) {
  for (Layer& layer : filter.layers) layer.bitmap.Relocate(relocator);
}

ModuleValue::SaveSteps Value::Save() const {
  return [this](ModulePayload& out) {
    for (const uint64_t number : {filter.items, uint64_t{filter.layers.size()}, filter.flags, filter.expansion})
      out.AddUnsigned(number);
    for (const Layer& layer : filter.layers) {
      out.AddUnsigned(layer.capacity);
      out.AddDouble(layer.error_rate);
      out.AddUnsigned(layer.hashes);
      out.AddDouble(layer.bits_per_item);
      out.AddUnsigned(layer.bits);
      out.AddUnsigned(layer.log2_bits);
      out.AddBytes(layer.bitmap);
      out.AddUnsigned(layer.items);
    }
    return false;
  };
}

ModuleValue::CommandSteps Value::SaveAsCommands(std::string_view key) const {
  return SaveAsChunks("BF.LOADCHUNK", key, ChunksOf(filter));
}

std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version) {
  Filter filter;
  filter.items = payload.TakeUnsigned();
  const uint64_t layers = payload.TakeUnsigned();
  filter.flags = version >= 2 ? payload.TakeUnsigned() : 0;
  if (version >= 4) filter.expansion = payload.TakeUnsigned();
  while (payload.ok() && filter.layers.size() < layers) {
    Layer& layer = filter.layers.emplace_back();
    layer.capacity = payload.TakeUnsigned();
    layer.error_rate = payload.TakeDouble();
    layer.hashes = payload.TakeUnsigned();
    layer.bits_per_item = payload.TakeDouble();
    layer.bits = payload.TakeUnsigned();
    layer.log2_bits = payload.TakeUnsigned();
    layer.bitmap = payload.TakeBytes();
    layer.items = payload.TakeUnsigned();
  }
  return filter.IsValid() ? std::make_unique<Value>(std::move(filter)) : nullptr;
}

ChunkedFilter ChunksOf(const Filter& filter) {
  ChunkedFilter chunks = {.header = HeaderOf(filter)};
  for (const Layer& layer : filter.layers) chunks.layers.push_back(layer.bitmap);
  return chunks;
}

std::optional<Filter> FilterFromHeader(std::string_view header) {
  if (header.size() < sizeof(ChunkHeader)) return std::nullopt;
  const auto head = TakeStruct<ChunkHeader>(header);
  if (header.size() != head.layers * sizeof(ChunkLayer)) return std::nullopt;
  Filter filter{.items = head.items, .flags = head.flags, .expansion = head.expansion};
  while (!header.empty()) {
    const auto layer = TakeStruct<ChunkLayer>(header);
    if (layer.bytes > kBitmapBytesMax) return std::nullopt;
    filter.layers.push_back({layer.capacity, layer.items, layer.error_rate, layer.bits_per_item, layer.hashes,
                             layer.bits, layer.log2_bits, store::PagedBytes(layer.bytes)});
  }
  if (!filter.IsValid()) return std::nullopt;
  return filter;
}

std::string_view LoadChunkInto(Filter& filter, int64_t cursor, std::string_view bytes) {
  std::vector<store::PagedBytes*> bitmaps;
  for (Layer& layer : filter.layers) bitmaps.push_back(&layer.bitmap);
  const ChunkError error = WriteChunk(bitmaps, cursor, bytes);
  if (error == ChunkError::kPastTheEnd) return "ERR invalid offset - no link found";
  if (error == ChunkError::kTooLong) return "ERR invalid chunk - Too big for current filter";
  return error == ChunkError::kBadCursor ? kBadChunk : "";
}

}  // namespace tessera::bloom
