#include "server/types/top_k/sketch.h"

#include <algorithm>
#include <utility>

#include "server/base/struct_bytes.h"
#include "server/store/check.h"
#include "server/store/murmur.h"

namespace tessera::top_k {
namespace {

// Each addition searches the heap, so a larger one would be too slow to use.
constexpr uint64_t kTopItemsMax = 1'000'000;

struct StoredItem {
  uint32_t fingerprint, length;
  uint64_t ignored;
  uint32_t count, padding;
};

uint32_t FingerprintOf(std::string_view item) { return store::Murmur32(item, 1919); }

// Not std::pow, whose last bit may differ between a primary and its replica.
double Power(double base, uint32_t exponent) {
  double result = 1;
  for (; exponent != 0; exponent /= 2, base *= base)
    if (exponent % 2 == 1) result *= base;
  return result;
}

// On a tie the entry moves down by one level and no further. That decides which of equal items leaves first, and
// gives the order that clients see from Redis.
void SiftDown(std::vector<TopItem>& heap, size_t at) {
  for (bool first = true;; first = false) {
    size_t child = 2 * at + 1;
    if (child >= heap.size()) return;
    if (child + 1 < heap.size() && heap[child + 1].count < heap[child].count) ++child;
    if (heap[child].count > heap[at].count || (heap[child].count == heap[at].count && !first)) return;
    std::swap(heap[at], heap[child]);
    at = child;
  }
}

void SiftUp(std::vector<TopItem>& heap, size_t at) {
  for (; at > 0 && heap[at].count < heap[(at - 1) / 2].count; at = (at - 1) / 2)
    std::swap(heap[at], heap[(at - 1) / 2]);
}

}  // namespace

std::unique_ptr<Sketch> Sketch::Create(const Shape& shape, uint64_t bytes_max) {
  if (shape.k == 0 || shape.k > std::min(kTopItemsMax, bytes_max / sizeof(TopItem))) return nullptr;
  const uint64_t cells_max = std::min(bytes_max - shape.k * sizeof(TopItem), kItemBytesMax) / sizeof(Cell);
  if (shape.width == 0 || shape.depth == 0 || shape.width > cells_max / shape.depth) return nullptr;
  if (!(shape.decay > 0 && shape.decay <= 1)) return nullptr;
  auto sketch = std::make_unique<Sketch>();
  sketch->shape_ = shape;
  sketch->cells_ = store::PagedBytes(shape.width * shape.depth * sizeof(Cell));
  sketch->heap_.Edit().resize(shape.k);
  return sketch;
}

uint64_t Sketch::CellOf(std::string_view item, uint64_t row) const {
  return row * shape_.width + store::Murmur32(item, static_cast<uint32_t>(row)) % shape_.width;
}

// A linear congruential generator with Knuth's constants; its high bits are good enough here.
double Sketch::NextRandom() {
  random_state_ = random_state_ * 6364136223846793005 + 1442695040888963407;
  return static_cast<double>(random_state_ >> 11) * 0x1p-53;
}

Sketch::Cell Sketch::AfterAdding(Cell cell, uint32_t fingerprint, uint32_t increment) {
  if (cell.count == 0) return {fingerprint, increment};
  if (cell.fingerprint == fingerprint) return {fingerprint, cell.count + std::min(increment, UINT32_MAX - cell.count)};
  for (double chance = Power(shape_.decay, cell.count); increment > 0 && chance >= 0x1p-53; --increment) {
    if (NextRandom() >= chance) continue;
    if (--cell.count == 0) return {fingerprint, increment};
    chance = Power(shape_.decay, cell.count);
  }
  return cell;
}

size_t Sketch::Find(std::string_view item) const {
  const uint32_t fingerprint = FingerprintOf(item);
  const auto same = [&](const TopItem& top) {
    return top.fingerprint == fingerprint && top.name == item && top.used();
  };
  return static_cast<size_t>(std::ranges::find_if(*heap_, same) - heap_->begin());
}

std::optional<std::string> Sketch::Add(std::string_view item, uint32_t increment) {
  const uint32_t fingerprint = FingerprintOf(item);
  uint32_t count = 0;
  for (uint64_t row = 0; row < shape_.depth; ++row) {
    const uint64_t index = CellOf(item, row);
    const Cell cell = AfterAdding(cells_.Get<Cell>(index), fingerprint, increment);
    cells_.Set(index, cell);
    if (cell.fingerprint == fingerprint) count = std::max(count, cell.count);
  }
  STORE_CHECK(!heap_->empty());
  if (count < heap_->front().count) return std::nullopt;

  const size_t at = Find(item);
  std::vector<TopItem>& heap = heap_.Edit();
  if (at < heap.size()) {
    const uint32_t before = std::exchange(heap[at].count, count);
    count < before ? SiftUp(heap, at) : SiftDown(heap, at);
    return std::nullopt;
  }
  TopItem expelled = std::exchange(heap.front(), {std::string(item), fingerprint, count});
  name_bytes_ += item.size() - expelled.name.size();
  SiftDown(heap, 0);
  return expelled.used() ? std::optional(std::move(expelled.name)) : std::nullopt;
}

uint32_t Sketch::Count(std::string_view item) const {
  const uint32_t fingerprint = FingerprintOf(item);
  uint32_t count = 0;
  for (uint64_t row = 0; row < shape_.depth; ++row)
    if (const auto cell = cells_.Get<Cell>(CellOf(item, row)); cell.fingerprint == fingerprint)
      count = std::max(count, cell.count);
  return count;
}

std::vector<const TopItem*> Sketch::List() const {
  std::vector<const TopItem*> items;
  for (const TopItem& top : *heap_)
    if (top.count > 0) items.push_back(&top);
  std::stable_sort(items.begin(), items.end(), [](const TopItem* a, const TopItem* b) { return a->count > b->count; });
  return items;
}

ModuleValue::SaveSteps Sketch::Save() const {
  return [this, next = size_t{0}](ModulePayload& out) mutable {
    constexpr size_t kNamesPerStep = 1000;
    if (next == 0) {
      for (const uint64_t number : {shape_.k, shape_.width, shape_.depth}) out.AddUnsigned(number);
      out.AddDouble(shape_.decay);
      out.AddBytes(cells_);
      std::string stored;
      for (const TopItem& top : *heap_)
        AppendStruct(StoredItem{top.fingerprint, static_cast<uint32_t>(top.name.size()),
                                stored.empty() ? random_state_ : 0, top.count, 0},
                     stored);
      out.AddString(std::move(stored));
    }
    for (const size_t end = std::min(heap_->size(), next + kNamesPerStep); next < end; ++next)
      out.AddString((*heap_)[next].name + '\0');
    return next < heap_->size();
  };
}

std::unique_ptr<ModuleValue> Sketch::Load(ModulePayload& payload, int /*version*/) {
  const Shape shape = {payload.TakeUnsigned(), payload.TakeUnsigned(), payload.TakeUnsigned(), payload.TakeDouble()};
  std::unique_ptr<Sketch> sketch = shape.k <= payload.size() ? Create(shape, UINT64_MAX) : nullptr;
  if (sketch == nullptr) return nullptr;
  sketch->cells_ = payload.TakeBytes();
  const std::string stored_heap = payload.TakeString();
  if (sketch->cells_.size() != shape.width * shape.depth * sizeof(Cell) ||
      stored_heap.size() != shape.k * sizeof(StoredItem))
    return nullptr;
  std::string_view rest = stored_heap;
  for (TopItem& top : sketch->heap_.Edit()) {
    const bool is_first = rest.size() == stored_heap.size();
    const auto stored = TakeStruct<StoredItem>(rest);
    if (is_first) sketch->random_state_ = stored.ignored;
    top = {payload.TakeString(), stored.fingerprint, stored.count};
    if (top.name.empty()) return nullptr;
    top.name.pop_back();
    sketch->name_bytes_ += top.name.size();
  }
  return sketch;
}

}  // namespace tessera::top_k
