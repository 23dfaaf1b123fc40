// A growing array of records of one size that is copied in O(1). Unlike store::PagedBytes, it gives out pointers, and
// reaches a record through one table. The first change after a copy duplicates that table, which has one pointer for
// every 16 KiB or more. Each changed page is duplicated once. A copy may be read and destroyed on another thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "server/base/copy_on_write.h"
#include "server/base/holders.h"

namespace tessera::vectors {

class Records {
 public:
  explicit Records(size_t record_bytes);

  uint32_t size() const { return size_; }
  size_t MemoryBytes() const;

  // The pointers last until the next change.
  const char* operator[](uint32_t index) const { return (*pages_)[PageOf(index)].data() + OffsetOf(index); }
  char* Edit(uint32_t index);
  // The new record is all zero.
  char* Append();
  void Swap(uint32_t a, uint32_t b);
  // Moves the last record to `index`.
  void Remove(uint32_t index);

 private:
  class Page {
   public:
    static constexpr size_t kHeaderBytes = 64;

    explicit Page(size_t bytes);
    Page(const Page& other) : header_(other.header_) { header_->holders.Add(); }
    Page(Page&& other) noexcept : header_(std::exchange(other.header_, nullptr)) {}
    Page& operator=(Page other) noexcept {
      std::swap(header_, other.header_);
      return *this;
    }
    ~Page();

    bool shared() const { return header_->holders.shared(); }
    size_t size() const { return header_->bytes; }
    char* data() const { return reinterpret_cast<char*>(header_) + kHeaderBytes; }

   private:
    struct Header {
      Holders holders;
      size_t bytes;
    };
    Header* header_;
  };

  // Divides by multiplying with the reciprocal, which is exact for 32-bit numbers.
  uint32_t PageOf(uint32_t index) const { return static_cast<uint32_t>(__uint128_t{reciprocal_} * index >> 64); }
  size_t OffsetOf(uint32_t index) const { return size_t{index - PageOf(index) * per_page_} * record_bytes_; }
  void Reallocate(uint32_t page, size_t bytes);

  CopyOnWrite<std::vector<Page>> pages_;  // the first starts small and doubles
  uint32_t size_ = 0, record_bytes_, per_page_;
  uint64_t reciprocal_;
};

}  // namespace tessera::vectors
