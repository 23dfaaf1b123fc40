#include "server/types/count_min/sketch.h"

#include <algorithm>
#include <array>

#include "server/store/check.h"
#include "server/store/murmur.h"

namespace tessera::count_min {

std::unique_ptr<Sketch> Sketch::Create(uint64_t width, uint64_t depth, uint64_t bytes_max, uint64_t cell_size) {
  const uint64_t counters_max = std::min(bytes_max, kItemBytesMax) / cell_size;
  if (width == 0 || depth == 0 || width > counters_max / depth) return nullptr;
  auto sketch = std::make_unique<Sketch>();
  sketch->width_ = width;
  sketch->depth_ = depth;
  sketch->cell_size_ = static_cast<uint8_t>(cell_size);
  sketch->counters_ = store::PagedBytes(width * depth * cell_size);
  return sketch;
}

uint64_t Sketch::CounterOf(std::string_view item, uint64_t row) const {
  return row * width_ + store::Murmur32(item, static_cast<uint32_t>(row)) % width_;
}

uint64_t Sketch::Get(uint64_t counter) const {
  uint64_t count = 0;
  counters_.Read(counter * cell_size_, {reinterpret_cast<char*>(&count), cell_size_});
  return count;
}

void Sketch::Set(uint64_t counter, uint64_t count) {
  counters_.Write(counter * cell_size_, {reinterpret_cast<const char*>(&count), cell_size_});
}

uint64_t Sketch::Count(std::string_view item) const {
  uint64_t lowest = UINT64_MAX;
  for (uint64_t row = 0; row < depth_; ++row) lowest = std::min(lowest, Get(CounterOf(item, row)));
  return lowest;
}

uint64_t Sketch::Add(std::string_view item, uint64_t increment) {
  uint64_t lowest = UINT64_MAX;
  for (uint64_t row = 0; row < depth_; ++row) {
    const uint64_t counter = CounterOf(item, row);
    const uint64_t count = std::min(Get(counter) + increment, count_max());
    Set(counter, count);
    lowest = std::min(lowest, count);
  }
  total_ += increment;
  return lowest;
}

std::optional<uint64_t> Sketch::AddExactly(std::string_view item, int64_t increment) {
  // A sum below zero wraps around to more than INT64_MAX.
  const auto step = static_cast<uint64_t>(increment);
  if (total_ + step > INT64_MAX) return std::nullopt;
  for (uint64_t row = 0; row < depth_; ++row)
    if (Get(CounterOf(item, row)) + step > count_max()) return std::nullopt;
  decremented_ |= increment < 0;
  return Add(item, step);
}

template <typename Cell>
bool Sketch::SetToSum(std::span<const Weighted> sources) {
  constexpr size_t kBlock = 1024;
  std::array<Cell, kBlock> counters{};
  for (uint64_t offset = 0; offset < counters_.size(); offset += sizeof counters) {
    const std::span<char> bytes(reinterpret_cast<char*>(counters.data()),
                                std::min<uint64_t>(sizeof counters, counters_.size() - offset));
    const size_t count = bytes.size() / sizeof(Cell);
    std::array<__int128, kBlock> totals{};
    for (const auto& [sketch, weight] : sources) {
      sketch->counters_.Read(offset, bytes);
      for (size_t i = 0; i < count; ++i)
        if (__builtin_add_overflow(totals[i], static_cast<__int128>(counters[i]) * weight, &totals[i])) return false;
    }
    for (size_t i = 0; i < count; ++i) {
      if (totals[i] < 0 || totals[i] > count_max()) return false;
      counters[i] = static_cast<Cell>(totals[i]);
    }
    counters_.Write(offset, {bytes.data(), bytes.size()});
  }
  return true;
}

std::unique_ptr<Sketch> Sketch::Sum(std::span<const Weighted> sources) {
  STORE_CHECK(!sources.empty());
  const Sketch& first = *sources.front().sketch;
  const uint64_t cell_size = first.cell_size_;
  std::unique_ptr<Sketch> sum = Create(first.width_, first.depth_, UINT64_MAX, cell_size);
  __int128 total = 0;
  for (const auto& [sketch, weight] : sources) {
    STORE_CHECK(sketch->width_ == first.width_ && sketch->depth_ == first.depth_ && sketch->cell_size_ == cell_size);
    if (__builtin_add_overflow(total, static_cast<__int128>(sketch->total_) * weight, &total)) return nullptr;
  }
  if (sum->encoding_version() > 0 && (total < 0 || total > INT64_MAX)) return nullptr;
  sum->total_ = static_cast<uint64_t>(total);
  const bool fits = cell_size == 1   ? sum->SetToSum<uint8_t>(sources)
                    : cell_size == 2 ? sum->SetToSum<uint16_t>(sources)
                    : cell_size == 4 ? sum->SetToSum<uint32_t>(sources)
                                     : sum->SetToSum<uint64_t>(sources);
  return fits ? std::move(sum) : nullptr;
}

ModuleValue::SaveSteps Sketch::Save() const {
  return [this](ModulePayload& out) {
    for (const uint64_t number : {width_, depth_, total_}) out.AddUnsigned(number);
    if (encoding_version() > 0) out.AddUnsigned(cell_size_);
    out.AddBytes(counters_);
    return false;
  };
}

std::unique_ptr<ModuleValue> Sketch::Load(ModulePayload& payload, int version) {
  const uint64_t width = payload.TakeUnsigned(), depth = payload.TakeUnsigned(), total = payload.TakeUnsigned();
  const uint64_t cell_size = version > 0 ? payload.TakeUnsigned() : kDefaultCellSize;
  if (!IsCellSize(cell_size) || (version > 0 && total > INT64_MAX)) return nullptr;
  std::unique_ptr<Sketch> sketch = Create(width, depth, UINT64_MAX, cell_size);
  if (sketch == nullptr) return nullptr;
  sketch->total_ = total;
  sketch->counters_ = payload.TakeBytes();
  if (sketch->counters_.size() != width * depth * cell_size) return nullptr;
  for (uint64_t counter = 0; cell_size == 8 && counter < width * depth; ++counter)
    if (sketch->Get(counter) > sketch->count_max()) return nullptr;
  return sketch;
}

}  // namespace tessera::count_min
