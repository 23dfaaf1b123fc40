// A cuckoo filter (Fan et al., 2014) with Redis's hash function and formats.
//
// An item is a fingerprint of one byte in one of two buckets. Either bucket follows from the other and the fingerprint,
// so a fingerprint can move to make space. If that fails, a new layer is added. u is unsigned and s a string:
//
//   RDB       u layers, u buckets of the first layer, u items, u deletes, u bucket size, u iterations, u expansion,
//             then for each layer: u buckets, s slots
//   SCANDUMP  header: u64 items, u64 buckets, u64 deletes, u64 layers, u16 bucket size, u16 iterations, u16 expansion
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "server/types/chunks.h"
#include "server/types/cuckoo/type.h"
#include "server/types/typed_value.h"

namespace tessera::cuckoo {

struct Shape {
  uint64_t buckets = 0;  // of the first layer, a power of two
  uint64_t bucket_size = 0, iterations = 0;
  uint64_t expansion = 0;  // a power of two, or 0 if the filter does not grow
};

class Filter final : public TypedValue<Filter, kType> {
 public:
  static constexpr uint64_t kBucketSizeMax = 255, kIterationsMax = 65535, kExpansionMax = 32768, kLayersMax = 65535;

  // Null if the shape is not valid or the layers would exceed `bytes_max`.
  static std::unique_ptr<Filter> Create(const Shape& shape, uint64_t layers, uint64_t bytes_max);
  static std::unique_ptr<Filter> FromHeader(std::string_view header, uint64_t bytes_max);
  static std::unique_ptr<ModuleValue> Load(ModulePayload& payload, int version);

  uint64_t Count(std::string_view item) const;
  // False if the filter is full and cannot grow within the limits. It is unchanged then.
  bool Add(std::string_view item, uint64_t layers_max, uint64_t bytes_max);
  bool Delete(std::string_view item);
  // Moves fingerprints to older layers and drops the layers that become empty. Unless `thorough`, it stops at the
  // first layer that stays.
  void Compact(bool thorough);

  ChunkedFilter Chunks() const;
  ChunkError LoadChunk(int64_t cursor, std::string_view bytes);

  const Shape& shape() const { return shape_; }
  uint64_t layer_count() const { return layers_.size(); }
  uint64_t slot_count() const { return slot_count_; }
  uint64_t deletes() const { return deletes_; }

  uint64_t size() const override { return items_; }
  size_t MemoryBytes() const override { return sizeof(*this) + layer_bytes_; }
  size_t FreeEffort() const override { return layers_.size() + slot_count_ / 4096; }
  SaveSteps Save() const override;
  CommandSteps SaveAsCommands(std::string_view key) const override {
    return SaveAsChunks("CF.LOADCHUNK", key, Chunks());
  }

 private:
  void RelocateParts(store::Relocator& relocator) override;
  bool AddLayer(uint64_t bytes_max);
  bool MoveToOlderLayers(size_t layer);

  Shape shape_;
  uint64_t items_ = 0, deletes_ = 0;
  uint64_t slot_count_ = 0, layer_bytes_ = 0;  // of all layers
  std::vector<store::PagedBytes> layers_;      // a byte per slot; 0 is free
};

}  // namespace tessera::cuckoo
