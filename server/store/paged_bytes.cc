#include "server/store/paged_bytes.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <cstring>
#include <new>

#include "server/base/holders.h"
#include "server/store/check.h"
#include "server/store/relocator.h"

namespace tessera::store {

// The header of a block from malloc. A null node stands for zeros.
struct alignas(8) PagedBytes::Node {
  enum class Kind : uint16_t { kPage, kBranch, kPatch };
  Holders holders;
  Kind kind;
  uint16_t count;  // bytes, children, or changed bytes

  bool shared() const { return holders.shared(); }
  template <typename T>
  T* body() const {
    return reinterpret_cast<T*>(const_cast<Node*>(this) + 1);
  }
};

namespace paged {
namespace {

using Node = PagedBytes::Node;

constexpr uint64_t kBlockBytes = 4096;
constexpr uint64_t kPageBytes = kBlockBytes - sizeof(Node);
constexpr int kChildBits = 8;
constexpr uint64_t kChildren = uint64_t{1} << kChildBits;
constexpr size_t kPatchBytesMax = 48;

// Bytes that differ from a shared page. Later entries override earlier ones.
struct Patch {
  Node* page;
  std::array<uint16_t, kPatchBytesMax> offsets;
  std::array<char, kPatchBytesMax> values;
};

Node* NewNode(Node::Kind kind, size_t count, size_t body_bytes) {
  void* block = std::calloc(1, sizeof(Node) + body_bytes);
  if (block == nullptr) throw std::bad_alloc();
  return new (block) Node{{}, kind, static_cast<uint16_t>(count)};
}

Node* Hold(Node* node) {
  if (node != nullptr) node->holders.Add();
  return node;
}

void Release(Node* node) {
  if (node == nullptr || !node->holders.Remove()) return;
  if (node->kind == Node::Kind::kPatch) Release(node->body<Patch>()->page);
  if (node->kind == Node::Kind::kBranch) std::for_each_n(node->body<Node*>(), node->count, Release);
  std::free(node);
}

void Replace(Node*& place, Node* node) { Release(std::exchange(place, node)); }

void ApplyPatch(const Node& node, size_t offset, std::span<char> out) {
  const Patch& patch = *node.body<Patch>();
  for (size_t i = 0; i < node.count; ++i)
    if (const size_t at = patch.offsets[i] - offset; at < out.size()) out[at] = patch.values[i];
}

void ReadPage(const Node* node, size_t offset, std::span<char> out) {
  if (node == nullptr) {
    std::ranges::fill(out, '\0');
  } else if (node->kind == Node::Kind::kPage) {
    std::memcpy(out.data(), node->body<char>() + offset, out.size());
  } else {
    ReadPage(node->body<Patch>()->page, offset, out);
    ApplyPatch(*node, offset, out);
  }
}

// Returns false if the bytes do not fit.
bool AddToPatch(Node*& node, size_t offset, std::string_view bytes) {
  const bool is_patch = node->kind == Node::Kind::kPatch;
  const size_t used = is_patch ? node->count : 0;
  if (used + bytes.size() > kPatchBytesMax) return false;
  if (!is_patch || node->shared()) {
    Node* own = NewNode(Node::Kind::kPatch, used, sizeof(Patch));
    *own->body<Patch>() = is_patch ? *node->body<Patch>() : Patch{.page = node};
    Hold(own->body<Patch>()->page);
    Replace(node, own);
  }
  Patch& patch = *node->body<Patch>();
  for (const char value : bytes) {
    patch.offsets[node->count] = static_cast<uint16_t>(offset++);
    patch.values[node->count++] = value;
  }
  return true;
}

void WritePage(Node*& node, size_t page_bytes, size_t offset, std::string_view bytes) {
  if (node == nullptr) node = NewNode(Node::Kind::kPage, page_bytes, page_bytes);
  if (node->kind == Node::Kind::kPatch && !node->shared() && !node->body<Patch>()->page->shared()) {
    Node* page = node->body<Patch>()->page;
    ApplyPatch(*node, 0, {page->body<char>(), page_bytes});
    Replace(node, Hold(page));
  }
  if (node->kind == Node::Kind::kPatch || node->shared()) {
    if (page_bytes == kPageBytes && AddToPatch(node, offset, bytes)) return;
    Node* copy = NewNode(Node::Kind::kPage, page_bytes, page_bytes);
    ReadPage(node, 0, {copy->body<char>(), page_bytes});
    Replace(node, copy);
  }
  std::memcpy(node->body<char>() + offset, bytes.data(), bytes.size());
}

size_t ChildIndex(uint64_t page, int level) { return page >> (kChildBits * level) & (kChildren - 1); }

bool AllZero(std::string_view bytes) { return bytes.find_first_not_of('\0') == std::string_view::npos; }

}  // namespace
}  // namespace paged

PagedBytes::PagedBytes(uint64_t size) : size_(size) {
  for (uint64_t covered = 1; covered < page_count(); covered *= paged::kChildren) ++height_;
}

PagedBytes::PagedBytes(const PagedBytes& other)
    : root_(paged::Hold(other.root_)), size_(other.size_), height_(other.height_) {}

PagedBytes::~PagedBytes() { paged::Release(root_); }

uint64_t PagedBytes::page_count() const { return (size_ + paged::kPageBytes - 1) / paged::kPageBytes; }

const PagedBytes::Node* PagedBytes::FindPage(uint64_t page) const {
  const Node* node = root_;
  for (int level = height_ - 1; level >= 0 && node != nullptr; --level)
    node = node->body<Node*>()[paged::ChildIndex(page, level)];
  return node;
}

PagedBytes::Node*& PagedBytes::OwnPath(uint64_t page) {
  using namespace paged;
  Node** place = &root_;
  for (int level = height_ - 1; level >= 0; --level) {
    if (const Node* branch = *place; branch == nullptr || branch->shared()) {
      const size_t count = place == &root_ ? ChildIndex(page_count() - 1, level) + 1 : kChildren;
      Node* own = NewNode(Node::Kind::kBranch, count, count * sizeof(void*));
      if (branch != nullptr)
        std::transform(branch->body<Node*>(), branch->body<Node*>() + count, own->body<Node*>(), Hold);
      Replace(*place, own);
    }
    place = &(*place)->body<Node*>()[ChildIndex(page, level)];
  }
  return *place;
}

void PagedBytes::Read(uint64_t offset, std::span<char> out) const {
  STORE_CHECK(offset <= size_ && out.size() <= size_ - offset);
  while (!out.empty()) {
    const size_t within = offset % paged::kPageBytes, count = std::min(out.size(), paged::kPageBytes - within);
    paged::ReadPage(FindPage(offset / paged::kPageBytes), within, out.first(count));
    out = out.subspan(count);
    offset += count;
  }
}

std::string PagedBytes::Read(uint64_t offset, uint64_t count) const {
  std::string bytes(count, '\0');
  Read(offset, bytes);
  return bytes;
}

void PagedBytes::Write(uint64_t offset, std::string_view bytes) {
  using namespace paged;
  STORE_CHECK(offset <= size_ && bytes.size() <= size_ - offset);
  while (!bytes.empty()) {
    const uint64_t page = offset / kPageBytes, within = offset % kPageBytes;
    const std::string_view piece = bytes.substr(0, kPageBytes - within);
    if (!AllZero(piece) || FindPage(page) != nullptr)
      WritePage(OwnPath(page), std::min(kPageBytes, size_ - page * kPageBytes), within, piece);
    bytes.remove_prefix(piece.size());
    offset += piece.size();
  }
}

size_t PagedBytes::MemoryBytes() const { return size_ + page_count() * (sizeof(Node) + sizeof(void*)); }

// Whole pages are blocks of their own for the allocator, so only a small array can sit in a sparse region.
void PagedBytes::Relocate(Relocator& relocator) {
  if (root_ != nullptr && !root_->shared()) root_ = relocator.MoveBlock(root_);
}

}  // namespace tessera::store
