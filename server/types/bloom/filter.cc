#include "server/types/bloom/filter.h"

#include <algorithm>
#include <cmath>
#include <numbers>
#include <utility>

#include "server/store/check.h"
#include "server/store/murmur.h"

namespace tessera::bloom {
namespace {

// The error rate halves with each layer, and a double reaches zero after about 1075 halvings.
constexpr uint64_t kLayersMax = 1100, kHashesMax = 1100;
// Redis's constant for ln(2)^2. Its last digits decide the bits per item that SCANDUMP shows.
constexpr double kLn2Squared = 0.480453013918201;

// Bit i of an item is a + i * b (Kirsch and Mitzenmacher, 2006).
struct ItemHash {
  uint64_t a, b;
};

ItemHash HashOf(std::string_view item, uint64_t flags) {
  if ((flags & Filter::kHash64) != 0) {
    const uint64_t a = store::Murmur64A(item, 0xc6a4a7935bd1e995);
    return {a, store::Murmur64A(item, a)};
  }
  const uint32_t a = store::Murmur32(item, 0x9747b28c);
  return {a, store::Murmur32(item, a)};
}

uint64_t BitOf(const Layer& layer, ItemHash hash, uint64_t i) {
  return (hash.a + i * hash.b) % (layer.log2_bits > 0 ? uint64_t{1} << layer.log2_bits : layer.bits);
}

bool HasAllBits(const Layer& layer, ItemHash hash) {
  for (uint64_t i = 0; i < layer.hashes; ++i) {
    const uint64_t bit = BitOf(layer, hash, i);
    if ((layer.bitmap.Get<uint8_t>(bit / 8) >> (bit % 8) & 1) == 0) return false;
  }
  return true;
}

void SetBits(Layer& layer, ItemHash hash) {
  for (uint64_t i = 0; i < layer.hashes; ++i) {
    const uint64_t bit = BitOf(layer, hash, i);
    const uint8_t before = layer.bitmap.Get<uint8_t>(bit / 8), after = before | 1 << (bit % 8);
    if (after != before) layer.bitmap.Set(bit / 8, after);
  }
}

// The last layer is the largest, so it is searched first.
bool AnyHasAllBits(const std::vector<Layer>& layers, ItemHash hash) {
  return std::any_of(layers.rbegin(), layers.rend(), [hash](const Layer& layer) { return HasAllBits(layer, hash); });
}

std::optional<Layer> MakeLayer(double capacity, double error_rate, uint64_t flags, uint64_t bytes_max) {
  Layer layer{.error_rate = error_rate, .bits_per_item = -std::log(error_rate) / kLn2Squared};
  double bits = std::max(1.0, std::floor(capacity * layer.bits_per_item));
  if (!(bits / 8 <= static_cast<double>(kBitmapBytesMax))) return std::nullopt;
  if ((flags & Filter::kNotRounded) == 0) {
    layer.log2_bits = static_cast<uint64_t>(std::ilogb(bits)) + 1;
    const double rounded = std::ldexp(1, static_cast<int>(layer.log2_bits));
    capacity += std::floor((rounded - capacity * layer.bits_per_item) / layer.bits_per_item);
    bits = rounded;
  }
  layer.bits = (static_cast<uint64_t>(bits) + 63) / 64 * 64;
  if (layer.bits / 8 > std::min(bytes_max, kBitmapBytesMax) || !(capacity < 0x1p62)) return std::nullopt;
  layer.capacity = static_cast<uint64_t>(capacity);
  layer.hashes = static_cast<uint64_t>(std::ceil(std::numbers::ln2 * layer.bits_per_item));
  layer.bitmap = store::PagedBytes(layer.bits / 8);
  return layer;
}

bool IsValidLayer(const Layer& layer) {
  const uint64_t bytes = layer.bitmap.size();
  if (bytes == 0 || bytes > kBitmapBytesMax || layer.log2_bits >= 64) return false;
  return layer.capacity > 0 && layer.error_rate > 0 && layer.error_rate < 1 && layer.hashes > 0 &&
         layer.hashes <= kHashesMax && layer.bits > 0 && layer.bits <= bytes * 8 &&
         uint64_t{1} << layer.log2_bits <= bytes * 8;
}

}  // namespace

std::optional<Filter> Filter::Create(uint64_t capacity, double error_rate, uint64_t expansion, bool scaling,
                                     uint64_t bytes_max) {
  Filter filter{.expansion = expansion};
  if (!scaling) filter.flags |= kNonScaling;
  std::optional<Layer> first =
      MakeLayer(static_cast<double>(capacity), scaling ? error_rate / 2 : error_rate, filter.flags, bytes_max);
  if (!first) return std::nullopt;
  filter.layers.push_back(std::move(*first));
  return filter;
}

bool Filter::Contains(std::string_view item) const { return AnyHasAllBits(layers, HashOf(item, flags)); }

Filter::Added Filter::Add(std::string_view item, uint64_t bytes_max) {
  STORE_CHECK(!layers.empty());
  const ItemHash hash = HashOf(item, flags);
  if (AnyHasAllBits(layers, hash)) return Added::kPresent;
  if (const Layer& last = layers.back(); last.items >= last.capacity) {
    if (!scaling()) return Added::kFull;
    const double larger = static_cast<double>(last.capacity) * static_cast<double>(expansion);
    std::optional<Layer> next = MakeLayer(larger, last.error_rate / 2, flags, bytes_max);
    if (!next || layers.size() >= kLayersMax) return Added::kTooLarge;
    layers.push_back(std::move(*next));
  }
  SetBits(layers.back(), hash);
  ++layers.back().items;
  ++items;
  return Added::kYes;
}

uint64_t Filter::capacity() const {
  uint64_t sum = 0;
  for (const Layer& layer : layers) sum += layer.capacity;
  return sum;
}

uint64_t Filter::bitmap_bytes() const {
  uint64_t sum = 0;
  for (const Layer& layer : layers) sum += layer.bitmap.size();
  return sum;
}

bool Filter::IsValid() const {
  return !layers.empty() && layers.size() <= kLayersMax && flags <= UINT32_MAX && expansion <= UINT32_MAX &&
         (expansion > 0 || !scaling()) && std::ranges::all_of(layers, IsValidLayer);
}

}  // namespace tessera::bloom
