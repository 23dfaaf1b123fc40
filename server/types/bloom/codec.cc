#include "server/types/bloom/codec.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "server/store/relocator.h"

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

template <typename T>
void AppendStruct(const T& value, std::string& out) {
  out.append(reinterpret_cast<const char*>(&value), sizeof value);
}

template <typename T>
T TakeStruct(std::string_view& bytes) {
  T value;
  std::memcpy(&value, bytes.data(), sizeof value);
  bytes.remove_prefix(sizeof value);
  return value;
}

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

// Returns the layer that holds this byte of all bitmaps, or null. Makes `offset` relative to that layer.
template <typename Layers>
auto* LayerAt(Layers& layers, uint64_t& offset) {
  auto layer = layers.begin();
  for (; layer != layers.end() && offset >= layer->bitmap.size(); ++layer) offset -= layer->bitmap.size();
  return layer == layers.end() ? nullptr : &*layer;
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

store::Object* Value::Relocate(store::Relocator& relocator) {
  for (Layer& layer : filter.layers) layer.bitmap.Relocate(relocator);
  return relocator.MoveObject(this);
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

// With BF.LOADCHUNK, the receiver of a large filter needs neither a second copy nor one long step.
ModuleValue::CommandSteps Value::SaveAsCommands(std::string_view key) const {
  constexpr uint64_t kChunkBytes = 128 << 10;
  if (filter.bitmap_bytes() <= kChunkBytes) return nullptr;
  return [this, key, cursor = int64_t{0}](const Emit& emit) mutable {
    const Chunk chunk = NextChunk(filter, cursor, kChunkBytes);
    cursor = chunk.cursor;
    const std::string cursor_text = std::to_string(cursor);
    if (chunk.bytes.find_first_not_of('\0') != std::string::npos)
      emit(std::array<std::string_view, 4>{"BF.LOADCHUNK", key, cursor_text, chunk.bytes});
    return cursor != 0;
  };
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

Chunk NextChunk(const Filter& filter, int64_t cursor, uint64_t bytes_max) {
  if (cursor == 0) return {1, HeaderOf(filter)};
  uint64_t offset = static_cast<uint64_t>(cursor) - 1;
  const Layer* layer = LayerAt(filter.layers, offset);
  if (layer == nullptr) return {};
  const uint64_t count = std::min(bytes_max, layer->bitmap.size() - offset);
  return {cursor + static_cast<int64_t>(count), layer->bitmap.Read(offset, count)};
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

std::string_view WriteChunk(Filter& filter, int64_t cursor, std::string_view bytes) {
  if (cursor <= static_cast<int64_t>(bytes.size())) return kBadChunk;
  uint64_t offset = static_cast<uint64_t>(cursor) - 1 - bytes.size();
  Layer* layer = LayerAt(filter.layers, offset);
  if (layer == nullptr) return "ERR invalid offset - no link found";
  if (bytes.size() > layer->bitmap.size() - offset) return "ERR invalid chunk - Too big for current filter";
  layer->bitmap.Write(offset, bytes);
  return {};
}

}  // namespace tessera::bloom
