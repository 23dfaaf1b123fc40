// A filter as a value of the keyspace, and Redis's two formats for it. u is unsigned, d a double, s a string.
//
//   RDB       u items, u layers, u flags (from version 2), u expansion (from version 4), then for each layer:
//             u capacity, d error rate, u hashes, d bits per item, u bits, u log2 of bits, s bitmap, u items
//   SCANDUMP  first a header: u64 items, u32 layers, u32 flags, u32 expansion, then for each layer:
//             u64 bytes, u64 bits, u64 items, d error rate, d bits per item, u32 hashes, u64 capacity, u8 log2 of bits
//             then the bitmaps in chunks. The cursor is 1 plus the number of bitmap bytes up to the end of the chunk.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "server/types/bloom/filter.h"
#include "server/types/bloom/type.h"

namespace tessera::bloom {

class Value final : public ModuleValue {
 public:
  explicit Value(Filter contents) : filter(std::move(contents)) {}

  static const TypeDescriptor& Descriptor() { return kType; }
  const TypeDescriptor& descriptor() const override { return kType; }
  uint64_t size() const override { return filter.items; }
  size_t MemoryBytes() const override;
  size_t FreeEffort() const override;
  std::unique_ptr<Object> Clone() const override { return std::make_unique<Value>(filter); }
  Object* Relocate(store::Relocator& relocator) override;
  SaveSteps Save() const override;
  CommandSteps SaveAsCommands(std::string_view key) const override;

  Filter filter;
};

std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version);

struct Chunk {
  int64_t cursor = 0;  // 0 after the last chunk
  std::string bytes;
};
// The chunk that follows `cursor`. Cursor 0 gives the header.
Chunk NextChunk(const Filter& filter, int64_t cursor, uint64_t bytes_max);
// A filter with empty bitmaps, or nothing if the header is not valid.
std::optional<Filter> FilterFromHeader(std::string_view header);
// Returns the error reply, or nothing.
std::string_view WriteChunk(Filter& filter, int64_t cursor, std::string_view bytes);

inline constexpr std::string_view kBadChunk = "ERR received bad data";

}  // namespace tessera::bloom
