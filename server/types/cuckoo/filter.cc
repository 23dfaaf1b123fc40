#include "server/types/cuckoo/filter.h"

#include <algorithm>
#include <array>
#include <bit>
#include <optional>
#include <utility>

#include "server/base/struct_bytes.h"
#include "server/store/check.h"
#include "server/store/murmur.h"

namespace tessera::cuckoo {
namespace {

using store::PagedBytes;

struct [[gnu::packed]] ChunkHeader {
  uint64_t items, buckets, deletes, layers;
  uint16_t bucket_size, iterations, expansion;
};

// A fingerprint and one of its buckets, before that is reduced to the size of a layer.
struct Position {
  uint8_t fingerprint;
  uint64_t bucket;
  Position Other() const { return {fingerprint, bucket ^ (fingerprint * uint64_t{0x5bd1e995})}; }
};

Position PositionOf(std::string_view item) {
  const uint64_t hash = store::Murmur64A(item, 0);
  return {static_cast<uint8_t>(hash % 255 + 1), hash};
}

class Bucket {
 public:
  Bucket(const PagedBytes& layer, uint64_t size, uint64_t bucket)
      : first_((bucket & (layer.size() / size - 1)) * size), size_(size) {
    STORE_CHECK(size <= slots_.size());
    layer.Read(first_, {slots_.data(), size});
  }
  uint64_t first_slot() const { return first_; }
  uint64_t Count(uint8_t fingerprint) const { return std::ranges::count(slots(), static_cast<char>(fingerprint)); }
  std::optional<uint64_t> Find(uint8_t fingerprint) const {
    const size_t at = slots().find(static_cast<char>(fingerprint));
    return at == std::string_view::npos ? std::nullopt : std::optional(first_ + at);
  }

 private:
  std::string_view slots() const { return {slots_.data(), size_}; }
  uint64_t first_, size_;
  std::array<char, Filter::kBucketSizeMax> slots_;
};

// Replaces the first `from` in the position's two buckets by `to`.
bool ReplaceSlot(PagedBytes& layer, uint64_t bucket_size, Position position, uint8_t from, uint8_t to) {
  std::optional<uint64_t> slot = Bucket(layer, bucket_size, position.bucket).Find(from);
  if (!slot) slot = Bucket(layer, bucket_size, position.Other().bucket).Find(from);
  if (slot) layer.Set(*slot, to);
  return slot.has_value();
}

bool PutInFreeSlot(PagedBytes& layer, uint64_t bucket_size, Position position) {
  return ReplaceSlot(layer, bucket_size, position, 0, position.fingerprint);
}

// Evicts fingerprints into their other buckets until one finds a free slot. Undoes that if none does.
bool PutByEviction(PagedBytes& layer, const Shape& shape, Position position) {
  std::vector<std::pair<uint64_t, uint8_t>> undo;
  for (uint64_t step = 0; step < shape.iterations; ++step) {
    const uint64_t slot = Bucket(layer, shape.bucket_size, position.bucket).first_slot() + step % shape.bucket_size;
    const auto evicted = layer.Get<uint8_t>(slot);
    undo.emplace_back(slot, evicted);
    layer.Set(slot, position.fingerprint);
    position = Position{evicted, position.bucket}.Other();
    if (const auto free = Bucket(layer, shape.bucket_size, position.bucket).Find(0)) {
      layer.Set(*free, position.fingerprint);
      return true;
    }
  }
  for (auto change = undo.rbegin(); change != undo.rend(); ++change) layer.Set(change->first, change->second);
  return false;
}

bool IsValid(const Shape& shape) {
  return std::has_single_bit(shape.buckets) && shape.buckets <= kItemBytesMax && shape.bucket_size >= 1 &&
         shape.bucket_size <= Filter::kBucketSizeMax && shape.iterations >= 1 &&
         shape.iterations <= Filter::kIterationsMax && shape.expansion <= Filter::kExpansionMax &&
         (shape.expansion == 0 || std::has_single_bit(shape.expansion));
}

}  // namespace

std::unique_ptr<Filter> Filter::Create(const Shape& shape, uint64_t layers, uint64_t bytes_max) {
  if (!IsValid(shape) || layers == 0 || layers > kLayersMax) return nullptr;
  auto filter = std::make_unique<Filter>();
  filter->shape_ = shape;
  while (filter->layers_.size() < layers)
    if (!filter->AddLayer(bytes_max - filter->slot_count_)) return nullptr;
  return filter;
}

bool Filter::AddLayer(uint64_t bytes_max) {
  const uint64_t slots =
      layers_.empty() ? shape_.buckets * shape_.bucket_size : layers_.back().size() * shape_.expansion;
  if (slots == 0 || slots > std::min(bytes_max, kItemBytesMax)) return false;
  slot_count_ += slots;
  layer_bytes_ += sizeof(PagedBytes) + layers_.emplace_back(slots).MemoryBytes();
  return true;
}

uint64_t Filter::Count(std::string_view item) const {
  const Position position = PositionOf(item);
  uint64_t count = 0;
  for (const PagedBytes& layer : layers_) {
    const Bucket first(layer, shape_.bucket_size, position.bucket);
    const Bucket second(layer, shape_.bucket_size, position.Other().bucket);
    count += first.Count(position.fingerprint);
    if (second.first_slot() != first.first_slot()) count += second.Count(position.fingerprint);
  }
  return count;
}

bool Filter::Add(std::string_view item, uint64_t layers_max, uint64_t bytes_max) {
  const Position position = PositionOf(item);
  const auto put = [&](PagedBytes& layer) { return PutInFreeSlot(layer, shape_.bucket_size, position); };
  const bool added = std::any_of(layers_.rbegin(), layers_.rend(), put) ||
                     PutByEviction(layers_.back(), shape_, position) ||
                     (layers_.size() < layers_max && AddLayer(bytes_max) && put(layers_.back()));
  items_ += added;
  return added;
}

bool Filter::Delete(std::string_view item) {
  const Position position = PositionOf(item);
  const auto erase = [&](PagedBytes& layer) {
    return ReplaceSlot(layer, shape_.bucket_size, position, position.fingerprint, 0);
  };
  if (std::none_of(layers_.rbegin(), layers_.rend(), erase)) return false;
  items_ -= items_ > 0;
  ++deletes_;
  if (layers_.size() > 1 && deletes_ > items_ / 10) Compact(false);
  return true;
}

bool Filter::MoveToOlderLayers(size_t layer) {
  constexpr uint64_t kBlockSlots = 4096;
  PagedBytes& slots = layers_[layer];
  bool emptied = true;
  for (uint64_t first = 0; first < slots.size(); first += kBlockSlots) {
    const std::string block = slots.Read(first, std::min(kBlockSlots, slots.size() - first));
    for (uint64_t i = 0; i < block.size(); ++i) {
      if (block[i] == 0) continue;
      const Position position = {static_cast<uint8_t>(block[i]), (first + i) / shape_.bucket_size};
      const auto put = [&](PagedBytes& older) { return PutInFreeSlot(older, shape_.bucket_size, position); };
      const bool moved = std::any_of(layers_.begin(), layers_.begin() + static_cast<ptrdiff_t>(layer), put);
      if (moved) slots.Set(first + i, uint8_t{0});
      emptied &= moved;
    }
  }
  return emptied;
}

void Filter::Compact(bool thorough) {
  for (size_t layer = layers_.size() - 1; layer > 0; --layer) {
    const bool emptied = MoveToOlderLayers(layer);
    if (!emptied && !thorough) break;
    if (!emptied || layer + 1 != layers_.size()) continue;
    slot_count_ -= layers_.back().size();
    layer_bytes_ -= sizeof(PagedBytes) + layers_.back().MemoryBytes();
    layers_.pop_back();
  }
  deletes_ = 0;
}

void Filter::RelocateParts(store::Relocator& relocator) {
  for (PagedBytes& layer : layers_) layer.Relocate(relocator);
}

ModuleValue::SaveSteps Filter::Save() const {
  return [this](ModulePayload& out) {
    for (const uint64_t number :
         {layer_count(), shape_.buckets, items_, deletes_, shape_.bucket_size, shape_.iterations, shape_.expansion})
      out.AddUnsigned(number);
    for (const PagedBytes& layer : layers_) {
      out.AddUnsigned(layer.size() / shape_.bucket_size);
      out.AddBytes(layer);
    }
    return false;
  };
}

std::unique_ptr<ModuleValue> Filter::Load(ModulePayload& payload, int /*version*/) {
  const uint64_t layers = payload.TakeUnsigned(), buckets = payload.TakeUnsigned();
  const uint64_t items = payload.TakeUnsigned(), deletes = payload.TakeUnsigned();
  const Shape shape = {buckets, payload.TakeUnsigned(), payload.TakeUnsigned(), payload.TakeUnsigned()};
  std::unique_ptr<Filter> filter = layers <= payload.size() ? Create(shape, layers, UINT64_MAX) : nullptr;
  if (filter == nullptr) return nullptr;
  filter->items_ = items;
  filter->deletes_ = deletes;
  for (PagedBytes& layer : filter->layers_) {
    const uint64_t slots = layer.size();
    if (payload.TakeUnsigned() != slots / shape.bucket_size) return nullptr;
    layer = payload.TakeBytes();
    if (layer.size() != slots) return nullptr;
  }
  return filter;
}

ChunkedFilter Filter::Chunks() const {
  ChunkedFilter chunks = {.layers = layers_};
  AppendStruct(ChunkHeader{items_, shape_.buckets, deletes_, layers_.size(), static_cast<uint16_t>(shape_.bucket_size),
                           static_cast<uint16_t>(shape_.iterations), static_cast<uint16_t>(shape_.expansion)},
               chunks.header);
  return chunks;
}

std::unique_ptr<Filter> Filter::FromHeader(std::string_view header, uint64_t bytes_max) {
  if (header.size() != sizeof(ChunkHeader)) return nullptr;
  const auto head = TakeStruct<ChunkHeader>(header);
  auto filter = Create({head.buckets, head.bucket_size, head.iterations, head.expansion}, head.layers, bytes_max);
  if (filter == nullptr) return nullptr;
  filter->items_ = head.items;
  filter->deletes_ = head.deletes;
  return filter;
}

ChunkError Filter::LoadChunk(int64_t cursor, std::string_view bytes) {
  std::vector<PagedBytes*> layers;
  for (PagedBytes& layer : layers_) layers.push_back(&layer);
  return WriteChunk(layers, cursor, bytes);
}

}  // namespace tessera::cuckoo
