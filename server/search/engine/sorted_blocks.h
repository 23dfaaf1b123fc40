// An ordered set of small values in blocks. It takes little more memory than an array, and a change moves one block.
#pragma once

#include <algorithm>
#include <cstddef>
#include <vector>

namespace tessera::search {

template <typename T>
class SortedBlocks {
 public:
  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  const T& front() const { return blocks_.front().front(); }
  // The two loads that an insertion at the end waits for, in their order. The set must not be empty.
  [[gnu::always_inline]] void PrefetchLastBlock() const { __builtin_prefetch(&blocks_.back()); }
  [[gnu::always_inline]] void PrefetchLastValue() const { __builtin_prefetch(&blocks_.back().back()); }

  void Insert(const T& value) {
    // Ascending values fill their blocks completely.
    if (blocks_.empty() || blocks_.back().back() < value) {
      if (blocks_.empty() || blocks_.back().size() == kBlockMax) blocks_.emplace_back();
      blocks_.back().push_back(value);
      ++size_;
      return;
    }
    if (!(value < blocks_.back().back())) return;
    const size_t number = BlockOf(value);
    Block& block = blocks_[number];
    const auto place = std::lower_bound(block.begin(), block.end(), value);
    if (place != block.end() && !(value < *place)) return;
    if (block.size() == kBlockMax) {
      Block upper(block.begin() + kBlockMax / 2, block.end());
      block.resize(kBlockMax / 2);
      blocks_.insert(blocks_.begin() + static_cast<std::ptrdiff_t>(number) + 1, std::move(upper));
      return Insert(value);
    }
    block.insert(place, value);
    ++size_;
  }

  void Erase(const T& value) {
    const size_t number = BlockOf(value);
    if (number == blocks_.size()) return;
    Block& block = blocks_[number];
    const auto place = std::lower_bound(block.begin(), block.end(), value);
    if (value < *place) return;
    block.erase(place);
    --size_;
    if (block.empty())
      blocks_.erase(blocks_.begin() + static_cast<std::ptrdiff_t>(number));
    else if (block.size() < block.capacity() / 4)
      block.shrink_to_fit();
  }

  // Visits the values from `min` to `max`, both included.
  template <typename Visit>
  void ForEach(const T& min, const T& max, const Visit& visit) const {
    VisitFrom(min, [&](const T& value) {
      if (max < value) return false;
      visit(value);
      return true;
    });
  }

  // Visits the values from `min` on, until `visit` returns false.
  template <typename Visit>
  void VisitFrom(const T& min, const Visit& visit) const {
    for (size_t number = BlockOf(min); number < blocks_.size(); ++number) {
      const Block& block = blocks_[number];
      for (auto value = std::lower_bound(block.begin(), block.end(), min); value != block.end(); ++value)
        if (!visit(*value)) return;
    }
  }

  // About how many values ForEach would visit.
  size_t Estimate(const T& min, const T& max) const {
    const size_t first = BlockOf(min), last = BlockOf(max);
    if (first == blocks_.size() || max < min) return 0;
    if (last > first + 1) return (last - first) * size_ / blocks_.size();
    size_t count = 0;
    ForEach(min, max, [&count](const T&) { ++count; });
    return count;
  }

 private:
  using Block = std::vector<T>;  // never empty
  static constexpr size_t kBlockMax = 256;

  // The first block that does not end before `value`.
  size_t BlockOf(const T& value) const {
    const auto block =
        std::partition_point(blocks_.begin(), blocks_.end(), [&value](const Block& b) { return b.back() < value; });
    return static_cast<size_t>(block - blocks_.begin());
  }

  std::vector<Block> blocks_;
  size_t size_ = 0;
};

}  // namespace tessera::search
