#include "server/vectors/records.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cassert>
#include <cstring>
#include <new>

namespace tessera::vectors {
namespace {

// One system call is cheaper than a page fault for every 4 KiB. An older kernel refuses it, which does no harm.
void Prefault(char* data, size_t bytes) {
  constexpr size_t kWorthwhileBytes = 64 << 10;
  if (bytes < kWorthwhileBytes) return;
  const size_t offset = reinterpret_cast<uintptr_t>(data) % static_cast<size_t>(getpagesize());
  madvise(data - offset, offset + bytes, MADV_POPULATE_WRITE);
}

}  // namespace

Records::Page::Page(size_t bytes)
    : header_(new (::operator new(kHeaderBytes + bytes, std::align_val_t{kHeaderBytes})) Header{{}, bytes}) {}

Records::Page::~Page() {
  if (header_ != nullptr && header_->holders.Remove()) ::operator delete(header_, std::align_val_t{kHeaderBytes});
}

// A page fills a power of two, which the allocator serves without waste.
Records::Records(size_t record_bytes) : record_bytes_(static_cast<uint32_t>(record_bytes)) {
  const size_t page_bytes = std::bit_ceil(std::clamp<size_t>(64 * record_bytes, 16 << 10, 2 << 20));
  per_page_ = static_cast<uint32_t>((page_bytes - Page::kHeaderBytes) / record_bytes);
  assert(per_page_ >= 2);
  reciprocal_ = UINT64_MAX / per_page_ + 1;
}

size_t Records::MemoryBytes() const {
  if (size_ == 0) return 0;
  return pages_->size() * (pages_->front().size() + Page::kHeaderBytes) + pages_->capacity() * sizeof(Page);
}

void Records::Reallocate(uint32_t page, size_t bytes) {
  Page& old = pages_.Edit()[page];
  Page fresh(bytes);
  std::memcpy(fresh.data(), old.data(), std::min(bytes, old.size()));
  old = std::move(fresh);
}

char* Records::Edit(uint32_t index) {
  assert(index < size_);
  const Page& page = pages_.Edit()[PageOf(index)];
  if (page.shared()) Reallocate(PageOf(index), page.size());
  return page.data() + OffsetOf(index);
}

char* Records::Append() {
  std::vector<Page>& pages = pages_.Edit();
  const size_t full = size_t{per_page_} * record_bytes_;
  if (PageOf(size_) == pages.size()) {
    pages.emplace_back(size_ == 0 ? record_bytes_ : full);
    Prefault(pages.back().data(), pages.back().size());
  } else if (const size_t used = OffsetOf(size_); used == pages.back().size()) {
    Reallocate(0, std::min(2 * used, full));
  }
  return static_cast<char*>(std::memset(Edit(size_++), 0, record_bytes_));
}

void Records::Swap(uint32_t a, uint32_t b) {
  if (a == b) return;
  char* first = Edit(a);
  std::swap_ranges(first, first + record_bytes_, Edit(b));
}

void Records::Remove(uint32_t index) {
  assert(index < size_);
  if (index != --size_) {
    char* to = Edit(index);
    std::memcpy(to, (*this)[size_], record_bytes_);
  }
  if (OffsetOf(size_) == 0) pages_.Edit().pop_back();
}

}  // namespace tessera::vectors
