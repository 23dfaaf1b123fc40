// A byte array of fixed size that is copied in O(1), for filters, sketches and other values that are one large block.
//
// The bytes lie in pages of 4 KiB below a tree. Copies share the pages, and a page that was never written takes no
// memory. A short write to a shared page is kept as a small patch instead of a copy of the page. Random writes during a
// snapshot therefore do not duplicate the array. A copy may be read and destroyed on another thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace tessera::store {

class Relocator;

class PagedBytes {
 public:
  // All bytes are zero.
  explicit PagedBytes(uint64_t size);
  PagedBytes() = default;
  PagedBytes(const PagedBytes& other);
  PagedBytes(PagedBytes&& other) noexcept { Swap(other); }
  PagedBytes& operator=(PagedBytes other) noexcept {
    Swap(other);
    return *this;
  }
  ~PagedBytes();

  uint64_t size() const { return size_; }

  // The ranges must lie within the array.
  void Read(uint64_t offset, std::span<char> out) const;
  std::string Read(uint64_t offset, uint64_t count) const;
  void Write(uint64_t offset, std::string_view bytes);

  // The same as an array of numbers.
  template <typename T>
  T Get(uint64_t index) const {
    T value;
    Read(index * sizeof(T), {reinterpret_cast<char*>(&value), sizeof(T)});
    return value;
  }
  template <typename T>
  void Set(uint64_t index, T value) {
    Write(index * sizeof(T), {reinterpret_cast<const char*>(&value), sizeof(T)});
  }

  // These serve the methods of Object with the same names. They count the array as if every page was written.
  size_t MemoryBytes() const;
  size_t FreeEffort() const { return page_count(); }
  void Relocate(Relocator& relocator);

  struct Node;

 private:
  void Swap(PagedBytes& other) noexcept {
    std::swap(root_, other.root_);
    std::swap(size_, other.size_);
    std::swap(height_, other.height_);
  }
  uint64_t page_count() const;
  const Node* FindPage(uint64_t page) const;
  // The pointer to a page, in a parent that no copy shares.
  Node*& OwnPath(uint64_t page);

  Node* root_ = nullptr;
  uint64_t size_ = 0;
  int height_ = 0;  // levels of branches above the pages
};

}  // namespace tessera::store
