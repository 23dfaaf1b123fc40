// A filter as a value of the keyspace, and Redis's two formats for it. u is unsigned, d a double, s a string.
//
//   RDB       u items, u layers, u flags (from version 2), u expansion (from version 4), then for each layer:
//             u capacity, d error rate, u hashes, d bits per item, u bits, u log2 of bits, s bitmap, u items
//   SCANDUMP  header: u64 items, u32 layers, u32 flags, u32 expansion, then for each layer:
//             u64 bytes, u64 bits, u64 items, d error rate, d bits per item, u32 hashes, u64 capacity, u8 log2 of bits
#pragma once

#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "server/types/bloom/filter.h"
#include "server/types/bloom/type.h"
#include "server/types/chunks.h"
#include "server/types/typed_value.h"

namespace tessera::bloom {

class Value final : public TypedValue<Value, kType> {
 public:
  explicit Value(Filter contents) : filter(std::move(contents)) {}

  uint64_t size() const override { return filter.items; }
  size_t MemoryBytes() const override;
  size_t FreeEffort() const override;
  SaveSteps Save() const override;
  CommandSteps SaveAsCommands(std::string_view key) const override;

  Filter filter;

 private:
  void RelocateParts(store::Relocator& relocator) override;
};

std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version);

ChunkedFilter ChunksOf(const Filter& filter);
// A filter with empty bitmaps, or nothing if the header is not valid.
std::optional<Filter> FilterFromHeader(std::string_view header);
// Returns the error reply, or nothing.
std::string_view LoadChunkInto(Filter& filter, int64_t cursor, std::string_view bytes);

inline constexpr std::string_view kBadChunk = "ERR received bad data";

}  // namespace tessera::bloom
