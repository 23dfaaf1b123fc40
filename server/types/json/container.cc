#include "server/types/json/container.h"

#include <algorithm>
#include <bit>
#include <cstdlib>
#include <new>
#include <random>

#include "server/store/check.h"
#include "server/store/hash.h"
#include "server/store/relocator.h"
#include "server/types/json/text.h"

namespace tessera::json {

// The header of a block from malloc. The offset of each entry follows it, and then the entries without separators.
// An entry that is too long for a leaf, because of its name, is alone in a larger one.
struct Container::Leaf {
  Holders holders;
  uint32_t text_bytes;
  uint16_t count, links;

  static size_t BytesFor(size_t count, size_t text_bytes) { return sizeof(Leaf) + 2 * count + text_bytes; }
  static Leaf* Create(size_t count, size_t text_bytes, size_t links) {
    STORE_CHECK(count <= UINT16_MAX && links <= count && text_bytes <= UINT32_MAX);
    return new (Allocate(BytesFor(count, text_bytes)))
        Leaf{{}, static_cast<uint32_t>(text_bytes), static_cast<uint16_t>(count), static_cast<uint16_t>(links)};
  }
  size_t bytes() const { return BytesFor(count, text_bytes); }
  uint16_t* offsets() const { return reinterpret_cast<uint16_t*>(const_cast<Leaf*>(this) + 1); }
  char* text() const { return reinterpret_cast<char*>(offsets() + count); }
  size_t OffsetOf(size_t index) const { return index < count ? offsets()[index] : text_bytes; }
  std::string_view At(size_t index) const {
    return {text() + offsets()[index], OffsetOf(index + 1) - offsets()[index]};
  }

  // Fills in entries from `index` and `offset` on.
  void Write(size_t index, size_t offset, Entries entries) const {
    for (const std::string_view entry : entries) {
      offsets()[index++] = static_cast<uint16_t>(offset);
      offset += entry.copy(text() + offset, entry.size());
    }
  }
  void Collect(size_t from, size_t to, std::vector<std::string_view>& entries) const {
    for (; from < to; ++from) entries.push_back(At(from));
  }
  template <typename Visit>
  void ForEachLink(const Visit& visit) const {
    for (size_t index = 0, left = links; left > 0; ++index) {
      if (Node* node = LinkIn(At(index))) {
        visit(node);
        --left;
      }
    }
  }
  Totals totals() const {
    Totals sum = {text_bytes - links * kLinkBytes, AllocatedBytes(this), 1};
    ForEachLink([&](const Node* node) { sum += TotalsOf(*node); });
    return sum;
  }
  void Drop() {
    if (!holders.Remove()) return;
    ForEachLink(Release);
    std::free(this);
  }
};

namespace {

constexpr size_t kLeafBytes = 4096;
constexpr size_t kLeafLinksMax = 64;  // a copy of a leaf touches each node that it links to
constexpr uint32_t kUnindexedMax = 32;

// The cells of the index in which a name may be.
class Probe {
 public:
  Probe(std::string_view label, uint64_t capacity)
      : capacity_(capacity), position_mask_(static_cast<uint32_t>((uint64_t{1} << std::bit_width(capacity)) - 1)) {
    // Clients choose the names, so they must not know the seed.
    static const uint64_t kSeed = uint64_t{std::random_device()()} << 32 | std::random_device()();
    const uint64_t hash = store::HashKey(label, kSeed);
    at_ = (hash >> 32) * capacity >> 32;
    tag_ = static_cast<uint32_t>(hash) & ~position_mask_;
  }
  uint64_t at() const { return at_; }
  void Next() { at_ = at_ + 1 == capacity_ ? 0 : at_ + 1; }
  uint32_t CellFor(uint32_t position) const { return tag_ | (position + 1); }
  bool MayMatch(uint32_t cell) const { return (cell & ~position_mask_) == tag_; }
  uint32_t PositionIn(uint32_t cell) const { return (cell & position_mask_) - 1; }

 private:
  uint64_t capacity_, at_;
  uint32_t position_mask_, tag_;
};

}  // namespace

std::string_view LabelIn(std::string_view entry) {
  return {entry.data(), SkipString(entry.data(), entry.data() + entry.size()) + 1};
}

Container::Container(bool is_object, Entries entries)
    : is_object_(is_object), size_(static_cast<uint32_t>(entries.size())) {
  Repack(0, 0, entries, kLeafBytes);
  BuildIndex(uint64_t{size_} * 5 / 4);
}

Container::Container(const Container& other)
    : Node(other),
      is_object_(other.is_object_),
      size_(other.size_),
      parts_(other.parts_),
      of_leaves_(other.of_leaves_),
      index_(other.index_) {
  for (const Part& part : parts_) part.leaf->holders.Add();
}

Container::~Container() {
  for (const Part& part : parts_) part.leaf->Drop();
}

Totals Container::totals() const {
  Totals sum = of_leaves_;
  sum += {std::max<uint64_t>(size_, 1) + 1, sizeof(*this) + parts_.capacity() * sizeof(Part) + index_.MemoryBytes(), 1};
  return sum;
}

size_t Container::PartOf(uint32_t position) const {
  return static_cast<size_t>(std::ranges::upper_bound(parts_, position, {}, &Part::end) - parts_.begin());
}

std::string_view Container::At(uint32_t position) const {
  STORE_CHECK(position < positions());
  const size_t part = PartOf(position);
  return parts_[part].leaf->At(position - BeginOf(part));
}

std::string_view Container::At(uint32_t position, uint32_t& part) const {
  while (position >= parts_[part].end) ++part;
  return parts_[part].leaf->At(position - BeginOf(part));
}

std::optional<uint32_t> Container::Find(std::string_view label) const {
  if (index_.size() == 0) {
    for (uint32_t position = 0, part = 0; position < positions(); ++position)
      if (At(position, part).starts_with(label)) return position;
    return std::nullopt;
  }
  for (Probe probe(label, index_.size() / sizeof(uint32_t));; probe.Next()) {
    const auto cell = index_.Get<uint32_t>(probe.at());
    if (cell == 0) return std::nullopt;
    if (probe.MayMatch(cell) && At(probe.PositionIn(cell)).starts_with(label)) return probe.PositionIn(cell);
  }
}

void Container::BuildIndex(uint64_t capacity) {
  index_ = {};
  if (!is_object_ || positions() <= kUnindexedMax) return;
  STORE_CHECK(capacity > size_);
  std::vector<uint32_t> cells(capacity);
  for (uint32_t position = 0, part = 0; position < positions(); ++position) {
    const std::string_view entry = At(position, part);
    if (entry.empty()) continue;
    Probe probe(LabelIn(entry), capacity);
    while (cells[probe.at()] != 0) probe.Next();
    cells[probe.at()] = probe.CellFor(position);
  }
  index_ = store::PagedBytes(capacity * sizeof(uint32_t));
  index_.Write(0, {reinterpret_cast<const char*>(cells.data()), index_.size()});
}

Container::Leaf& Container::OwnLeaf(size_t part) {
  Leaf*& leaf = parts_[part].leaf;
  if (!leaf->holders.shared()) return *leaf;
  Leaf* copy = Leaf::Create(leaf->count, leaf->text_bytes, leaf->links);
  std::memcpy(copy->offsets(), leaf->offsets(), leaf->bytes() - sizeof(Leaf));
  copy->ForEachLink(Hold);
  of_leaves_.memory_bytes += AllocatedBytes(copy) - AllocatedBytes(leaf);
  std::exchange(leaf, copy)->Drop();
  return *copy;
}

std::string Container::Take(uint32_t position) {
  STORE_CHECK(position < positions() && !holders.shared());
  const size_t part = PartOf(position);
  Leaf& leaf = OwnLeaf(part);
  std::string_view entry = leaf.At(position - BeginOf(part));
  if (is_object_) entry.remove_prefix(LabelIn(entry).size());
  std::string slot(entry);
  if (LinkIn(slot) != nullptr) {
    of_leaves_ -= TotalsOf(slot);
    of_leaves_.text_bytes += kLinkBytes;
    std::memset(const_cast<char*>(entry.data()), '1', kLinkBytes);
    --leaf.links;
  }
  return slot;
}

void Container::Put(uint32_t position, std::string_view slot) {
  STORE_CHECK(position < positions() && !slot.empty());
  const size_t part = PartOf(position);
  const uint32_t index = position - BeginOf(part);
  Leaf& leaf = *parts_[part].leaf;
  const std::string_view old = leaf.At(index), label = is_object_ ? LabelIn(old) : std::string_view();
  if (old.size() != label.size() + slot.size()) {
    const std::string entry = std::string(label).append(slot);
    const std::string_view entries[] = {entry};
    return Splice(part, index, 1, entries);
  }
  STORE_CHECK(!leaf.holders.shared() && LinkIn(old) == nullptr);
  slot.copy(const_cast<char*>(old.data()) + label.size(), slot.size());
  if (Node* node = LinkIn(slot)) {
    Hold(node);
    ++leaf.links;
    of_leaves_ += TotalsOf(slot);
    of_leaves_.text_bytes -= kLinkBytes;
  }
}

void Container::Insert(uint32_t position, Entries entries) {
  STORE_CHECK(!holders.shared() && (is_object_ ? position == positions() : position <= positions()));
  size_ += static_cast<uint32_t>(entries.size());
  if (parts_.empty()) {
    Repack(0, 0, entries, kLeafBytes);
  } else {
    const size_t part = std::min(PartOf(position), parts_.size() - 1);
    Splice(part, position - BeginOf(part), 0, entries);
  }
  if (!is_object_) return;
  const uint64_t capacity = index_.size() / sizeof(uint32_t);
  if (uint64_t{positions()} * 8 > capacity * 7) return BuildIndex(uint64_t{positions()} * 7 / 4);
  for (const std::string_view entry : entries) {
    Probe probe(LabelIn(entry), capacity);
    while (index_.Get<uint32_t>(probe.at()) != 0) probe.Next();
    index_.Set(probe.at(), probe.CellFor(position++));
  }
}

void Container::Erase(std::span<const uint32_t> positions) {
  STORE_CHECK(!holders.shared() && positions.size() <= size_);
  size_ -= static_cast<uint32_t>(positions.size());
  std::vector<std::string_view> kept;
  // One leaf at a time, and from the end, so that the remaining positions stay valid.
  while (!positions.empty()) {
    STORE_CHECK(positions.back() < this->positions());
    const size_t part = PartOf(positions.back());
    const uint32_t begin = BeginOf(part);
    const auto first = std::ranges::lower_bound(positions, begin);
    kept.clear();
    auto next = first;
    for (uint32_t position = *first; next != positions.end(); ++position) {
      const bool erased = position == *next;
      if (erased) ++next;
      if (!erased || is_object_) kept.push_back(erased ? "" : parts_[part].leaf->At(position - begin));
    }
    Splice(part, *first - begin, positions.back() - *first + 1, kept);
    MergeIfSmall(part);
    if (part > 0) MergeIfSmall(part - 1);
    positions = {positions.begin(), first};
  }
  if (this->positions() <= uint64_t{size_} * 2 + kUnindexedMax) return;
  kept.clear();
  for (const Part& part : parts_) part.leaf->Collect(0, part.leaf->count, kept);
  std::erase(kept, std::string_view());
  Repack(0, parts_.size(), kept, kLeafBytes);
  parts_.shrink_to_fit();
  BuildIndex(uint64_t{size_} * 3 / 2);
}

void Container::MergeIfSmall(size_t part) {
  if (part + 1 >= parts_.size()) return;
  const Leaf &first = *parts_[part].leaf, &second = *parts_[part + 1].leaf;
  if (first.bytes() + second.bytes() > kLeafBytes / 2 || size_t{first.links} + second.links > kLeafLinksMax / 2) return;
  std::vector<std::string_view> entries;
  first.Collect(0, first.count, entries);
  second.Collect(0, second.count, entries);
  Repack(part, 2, entries, kLeafBytes);
}

void Container::Splice(size_t part, uint32_t index, uint32_t count, Entries entries) {
  Leaf& old = OwnLeaf(part);
  STORE_CHECK(index + count <= old.count);
  const size_t after = index + count, from = old.OffsetOf(index), to = old.OffsetOf(after);
  size_t added_bytes = 0, links = old.links;
  for (const std::string_view entry : entries) {
    added_bytes += entry.size();
    links += LinkIn(entry) != nullptr;
  }
  for (size_t i = index; i < after; ++i) links -= LinkIn(old.At(i)) != nullptr;
  const size_t new_count = old.count - count + entries.size(), text_bytes = old.text_bytes - (to - from) + added_bytes;
  const size_t bytes = Leaf::BytesFor(new_count, text_bytes);

  if (new_count == 0 || bytes > kLeafBytes || links > kLeafLinksMax) {
    std::vector<std::string_view> all;
    old.Collect(0, index, all);
    all.insert(all.end(), entries.begin(), entries.end());
    old.Collect(after, old.count, all);
    // Appending leaves full leaves behind. Elsewhere more insertions are likely, so both halves get free space.
    const bool halve = (part + 1 < parts_.size() || after < old.count) && bytes < kLeafBytes * 3 / 2;
    return Repack(part, 1, all, halve ? kLeafBytes * 5 / 8 : kLeafBytes);
  }

  Leaf* leaf = Leaf::Create(new_count, text_bytes, links);
  std::copy_n(old.offsets(), index, leaf->offsets());
  std::memcpy(leaf->text(), old.text(), from);
  leaf->Write(index, from, entries);
  const auto shift = static_cast<uint16_t>(from + added_bytes - to);
  std::transform(old.offsets() + after, old.offsets() + old.count, leaf->offsets() + index + entries.size(),
                 [shift](uint16_t offset) { return static_cast<uint16_t>(offset + shift); });
  std::memcpy(leaf->text() + from + added_bytes, old.text() + to, old.text_bytes - to);

  for (const std::string_view entry : entries) {
    Hold(LinkIn(entry));
    of_leaves_ += TotalsOf(entry);
  }
  for (size_t i = index; i < after; ++i) {
    of_leaves_ -= TotalsOf(old.At(i));
    Release(LinkIn(old.At(i)));
  }
  of_leaves_.memory_bytes += AllocatedBytes(leaf) - AllocatedBytes(&old);
  std::free(std::exchange(parts_[part].leaf, leaf));
  if (const uint32_t change = static_cast<uint32_t>(entries.size()) - count; change != 0)
    for (; part < parts_.size(); ++part) parts_[part].end += change;
}

void Container::Repack(size_t part, size_t count, Entries entries, size_t leaf_bytes) {
  STORE_CHECK(part + count <= parts_.size());
  std::vector<Part> packed;
  uint32_t end = BeginOf(part);
  while (!entries.empty()) {
    size_t taken = 0, text_bytes = 0, links = 0;
    for (; taken < entries.size() && links < kLeafLinksMax; ++taken) {
      if (taken > 0 && Leaf::BytesFor(taken + 1, text_bytes + entries[taken].size()) > leaf_bytes) break;
      text_bytes += entries[taken].size();
      links += LinkIn(entries[taken]) != nullptr;
    }
    Leaf* leaf = Leaf::Create(taken, text_bytes, links);
    leaf->Write(0, 0, entries.first(taken));
    leaf->ForEachLink(Hold);
    of_leaves_ += leaf->totals();
    packed.push_back({leaf, end += static_cast<uint32_t>(taken)});
    entries = entries.subspan(taken);
  }
  const uint32_t change = end - BeginOf(part + count);
  for (size_t i = part + count; change != 0 && i < parts_.size(); ++i) parts_[i].end += change;
  for (size_t i = part; i < part + count; ++i) {
    of_leaves_ -= parts_[i].leaf->totals();
    parts_[i].leaf->Drop();
  }
  const auto first = parts_.begin() + static_cast<ptrdiff_t>(part);
  parts_.insert(parts_.erase(first, first + static_cast<ptrdiff_t>(count)), packed.begin(), packed.end());
}

uint64_t Container::Relocate(Node*& node, uint64_t from, store::Relocator& relocator) {
  const uint64_t blocks = TotalsOf(*node).blocks;
  if (from >= blocks || node->holders.shared()) return blocks;
  if (node->is_string) {
    node = relocator.MoveBlock(node);
    return blocks;
  }
  auto* container = static_cast<Container*>(node);
  if (from == 0) {
    container->index_.Relocate(relocator);
    node = container = relocator.MoveObject(container);
  }
  return 1 + container->RelocateLeaves(std::max<uint64_t>(from, 1) - 1, relocator);
}

// Each call gets beyond `from`, however small the budget is.
uint64_t Container::RelocateLeaves(uint64_t from, store::Relocator& relocator) {
  uint64_t done = 0;
  for (Part& part : parts_) {
    if (done > from && relocator.budget_spent()) break;
    const uint64_t end = done + (part.leaf->links == 0 ? 1 : part.leaf->totals().blocks);
    if (end > from && !part.leaf->holders.shared()) {
      if (done++ >= from) part.leaf = relocator.MoveBlock(part.leaf);
      for (size_t index = 0; done < end; ++index) {
        const std::string_view entry = part.leaf->At(index);
        Node* node = LinkIn(entry);
        if (node == nullptr) continue;
        const uint64_t reached = Relocate(node, from - std::min(from, done), relocator);
        LinkTo(node).copy(const_cast<char*>(entry.data()) + entry.size() - kLinkBytes, kLinkBytes);
        done += reached;
        if (reached < TotalsOf(*node).blocks) return done;
      }
    }
    done = end;
  }
  return done;
}

}  // namespace tessera::json
