// A hash table of 32-bit ids whose keys are stored elsewhere. Several ids may have the same key.
//
// A large table consists of 256 parts that grow one by one, so no insertion moves all entries.
#pragma once

#include <algorithm>
#include <cassert>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace tessera {

class IdTable {
 public:
  size_t size() const { return size_; }
  size_t MemoryBytes() const { return capacity_ * sizeof(Entry); }

  // Returns the first id that `matches` accepts. It is offered the ids with this hash.
  template <typename Matches>
  std::optional<uint32_t> Find(uint32_t hash, const Matches& matches) const {
    const Part& part = parts_[hash & (parts_.size() - 1)];
    for (size_t at = part.Home(hash); part.entries[at].id != kFree; at = part.After(at))
      if (part.entries[at].hash == hash && matches(part.entries[at].id)) return part.entries[at].id;
    return std::nullopt;
  }
  [[gnu::always_inline]] void Prefetch(uint32_t hash) const {
    const Part& part = parts_[hash & (parts_.size() - 1)];
    __builtin_prefetch(&part.entries[part.Home(hash)]);
  }
  template <typename Visit>
  void ForEach(const Visit& visit) const {
    for (const Part& part : parts_)
      for (const Entry entry : part.entries)
        if (entry.id != kFree) visit(entry.id);
  }

  void Insert(uint32_t hash, uint32_t id) {
    if (parts_.size() == 1 && size_ == kSplitSize) Split();
    Part& part = parts_[hash & (parts_.size() - 1)];
    if (++part.size * 3 > part.entries.size() * 2) Resize(part, part.entries.size() * 2);
    part.Place({hash, id});
    ++size_;
  }

  // The entry must exist.
  void Erase(uint32_t hash, uint32_t id) {
    Part& part = parts_[hash & (parts_.size() - 1)];
    size_t gap = part.Home(hash);
    for (; part.entries[gap].id != id || part.entries[gap].hash != hash; gap = part.After(gap))
      assert(part.entries[gap].id != kFree);
    // A later entry moves into the gap, unless that would put it before its home.
    const size_t mask = part.entries.size() - 1;
    for (size_t at = part.After(gap); part.entries[at].id != kFree; at = part.After(at))
      if (((at - part.Home(part.entries[at].hash)) & mask) >= ((at - gap) & mask))
        part.entries[std::exchange(gap, at)] = part.entries[at];
    part.entries[gap] = {};
    --size_;
    if (--part.size < part.entries.size() / 8) Resize(part, part.entries.size() / 2);
  }

 private:
  static constexpr uint32_t kFree = UINT32_MAX;
  static constexpr size_t kParts = 256, kSplitSize = 8192, kEntriesMin = 4;

  struct Entry {
    uint32_t hash = 0, id = kFree;
  };
  // Open addressing with linear probing.
  struct Part {
    size_t Home(uint32_t hash) const { return hash / kParts & (entries.size() - 1); }
    size_t After(size_t at) const { return (at + 1) & (entries.size() - 1); }
    void Place(Entry entry) {
      size_t at = Home(entry.hash);
      while (entries[at].id != kFree) at = After(at);
      entries[at] = entry;
    }

    std::vector<Entry> entries = std::vector<Entry>(kEntriesMin);
    size_t size = 0;
  };

  void Resize(Part& part, size_t capacity) {
    capacity_ += capacity - part.entries.size();
    for (const Entry entry : std::exchange(part.entries, std::vector<Entry>(capacity)))
      if (entry.id != kFree) part.Place(entry);
  }

  void Split() {
    const std::vector<Part> whole = std::exchange(parts_, std::vector<Part>(kParts));
    size_ = 0;
    capacity_ = kParts * kEntriesMin;
    for (const Entry entry : whole.front().entries)
      if (entry.id != kFree) Insert(entry.hash, entry.id);
  }

  std::vector<Part> parts_ = std::vector<Part>(1);
  size_t size_ = 0, capacity_ = kEntriesMin;
};

}  // namespace tessera
