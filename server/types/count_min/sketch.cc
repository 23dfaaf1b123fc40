#include "server/types/count_min/sketch.h"

#include <algorithm>
#include <array>

#include "server/store/check.h"
#include "server/store/murmur.h"

namespace tessera::count_min {

std::unique_ptr<Sketch> Sketch::Create(uint64_t width, uint64_t depth, uint64_t bytes_max) {
  const uint64_t counters_max = std::min(bytes_max, kItemBytesMax) / sizeof(uint32_t);
  if (width == 0 || depth == 0 || width > counters_max / depth) return nullptr;
  auto sketch = std::make_unique<Sketch>();
  sketch->width_ = width;
  sketch->depth_ = depth;
  sketch->counters_ = store::PagedBytes(width * depth * sizeof(uint32_t));
  return sketch;
}

uint64_t Sketch::CounterOf(std::string_view item, uint64_t row) const {
  return row * width_ + store::Murmur32(item, static_cast<uint32_t>(row)) % width_;
}

uint32_t Sketch::Count(std::string_view item) const {
  uint32_t lowest = UINT32_MAX;
  for (uint64_t row = 0; row < depth_; ++row) lowest = std::min(lowest, counters_.Get<uint32_t>(CounterOf(item, row)));
  return lowest;
}

uint32_t Sketch::Add(std::string_view item, uint64_t increment) {
  uint32_t lowest = UINT32_MAX;
  for (uint64_t row = 0; row < depth_; ++row) {
    const uint64_t counter = CounterOf(item, row);
    const auto count =
        static_cast<uint32_t>(std::min<uint64_t>(counters_.Get<uint32_t>(counter) + increment, UINT32_MAX));
    counters_.Set(counter, count);
    lowest = std::min(lowest, count);
  }
  total_ += increment;
  return lowest;
}

std::unique_ptr<Sketch> Sketch::Sum(std::span<const Weighted> sources) {
  constexpr size_t kBlock = 1024;
  STORE_CHECK(!sources.empty());
  const Sketch& first = *sources.front().sketch;
  STORE_CHECK(std::ranges::all_of(sources, [&](const Weighted& source) {
    return source.sketch->width_ == first.width_ && source.sketch->depth_ == first.depth_;
  }));
  std::unique_ptr<Sketch> sum = Create(first.width_, first.depth_, UINT64_MAX);
  for (const auto& [sketch, weight] : sources) sum->total_ += sketch->total_ * static_cast<uint64_t>(weight);
  std::array<uint32_t, kBlock> counters{};
  for (uint64_t offset = 0; offset < first.counters_.size(); offset += sizeof counters) {
    const std::span<char> bytes(reinterpret_cast<char*>(counters.data()),
                                std::min<uint64_t>(sizeof counters, first.counters_.size() - offset));
    const size_t count = bytes.size() / sizeof(uint32_t);
    std::array<__int128, kBlock> totals{};
    for (const auto& [sketch, weight] : sources) {
      sketch->counters_.Read(offset, bytes);
      for (size_t i = 0; i < count; ++i) totals[i] += static_cast<__int128>(counters[i]) * weight;
    }
    for (size_t i = 0; i < count; ++i) {
      if (totals[i] < 0 || totals[i] > UINT32_MAX) return nullptr;
      counters[i] = static_cast<uint32_t>(totals[i]);
    }
    sum->counters_.Write(offset, {bytes.data(), bytes.size()});
  }
  return sum;
}

ModuleValue::SaveSteps Sketch::Save() const {
  return [this](ModulePayload& out) {
    for (const uint64_t number : {width_, depth_, total_}) out.AddUnsigned(number);
    out.AddBytes(counters_);
    return false;
  };
}

std::unique_ptr<ModuleValue> Sketch::Load(ModulePayload& payload, int /*version*/) {
  const uint64_t width = payload.TakeUnsigned(), depth = payload.TakeUnsigned();
  std::unique_ptr<Sketch> sketch = Create(width, depth, UINT64_MAX);
  if (sketch == nullptr) return nullptr;
  sketch->total_ = payload.TakeUnsigned();
  sketch->counters_ = payload.TakeBytes();
  if (sketch->counters_.size() != width * depth * sizeof(uint32_t)) return nullptr;
  return sketch;
}

}  // namespace tessera::count_min
