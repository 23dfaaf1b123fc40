#include "server/store/arena.h"

#include <sys/mman.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "server/store/check.h"

#if defined(__SANITIZE_ADDRESS__)
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(address, bytes) ((void)(address), (void)(bytes))
#define ASAN_UNPOISON_MEMORY_REGION(address, bytes) ((void)(address), (void)(bytes))
#endif

namespace tessera::store {
namespace {

// Per region.
constexpr size_t kReservePages = 4;
constexpr uint32_t kWritableStepPages = 128;  // 4 MiB

constexpr size_t kSystemPageBytes = 4096;
constexpr size_t RoundDownToSystemPage(size_t bytes) { return bytes / kSystemPageBytes * kSystemPageBytes; }
constexpr size_t RoundUpToSystemPage(size_t bytes) { return RoundDownToSystemPage(bytes + kSystemPageBytes - 1); }

// Every multiple of 4 from 8 to 96, of 8 to 256, then steps of 12 to 6 percent. From 320 on most are multiples of 64,
// because tables of up to 64 buckets live here too.
constexpr int kClassCount = 23 + 20 + 8 + 8 + 22;

constexpr std::array<uint16_t, kClassCount> kClassBytes = [] {
  std::array<uint16_t, kClassCount> sizes{};
  int n = 0;
  for (int bytes = 8; bytes <= 96; bytes += 4) sizes[n++] = bytes;
  for (int bytes = 104; bytes <= 256; bytes += 8) sizes[n++] = bytes;
  for (int bytes = 288; bytes <= 512; bytes += 32) sizes[n++] = bytes;
  for (int bytes = 576; bytes <= 1024; bytes += 64) sizes[n++] = bytes;
  for (int bytes = 1088; bytes <= 1536; bytes += 64) sizes[n++] = bytes;
  for (int bytes = 1664; bytes <= 2560; bytes += 128) sizes[n++] = bytes;
  for (int bytes = 2816; bytes <= 4096; bytes += 256) sizes[n++] = bytes;
  return sizes;
}();
static_assert(kClassBytes.back() == Arena::kBlockBytesMax);

// Class by size in granules.
constexpr std::array<uint8_t, Arena::kBlockBytesMax / Arena::kGranule + 1> kClassOf = [] {
  std::array<uint8_t, Arena::kBlockBytesMax / Arena::kGranule + 1> classes{};
  int size_class = 0;
  for (size_t granules = 0; granules < classes.size(); ++granules) {
    if (granules * Arena::kGranule > kClassBytes[size_class]) ++size_class;
    classes[granules] = size_class;
  }
  return classes;
}();

uint8_t ClassOf(size_t bytes) { return kClassOf[(bytes + Arena::kGranule - 1) / Arena::kGranule]; }

}  // namespace

Arena::Arena(size_t bytes) : with_room_(kClassCount) {
  constexpr size_t kRegionBytesMax = kGranule << 32;
  constexpr size_t kRegionBytesMin = 4 * kPageBytes;
  for (region_bytes_ = std::min(bytes / kRegions, kRegionBytesMax);; region_bytes_ /= 2) {
    region_bytes_ = std::max(region_bytes_ / kPageBytes * kPageBytes, kRegionBytesMin);
    const size_t region_pages = region_bytes_ / kPageBytes;
    const size_t metadata_bytes = RoundUpToSystemPage(kRegions * region_pages * sizeof(Page));
    range_bytes_ = metadata_bytes + kRegions * region_bytes_;
    range_ = mmap(nullptr, range_bytes_, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (range_ != MAP_FAILED) {
      pages_ = static_cast<Page*>(range_);
      base_ = static_cast<uint8_t*>(range_) + metadata_bytes;
      for (uint32_t i = 0; i < kRegions; ++i) {
        const auto first = static_cast<uint32_t>(i * region_pages);
        regions_[i].frontier = regions_[i].writable_limit = first;
        regions_[i].limit = static_cast<uint32_t>(first + region_pages);
      }
      regions_[0].frontier = kNoPage + 1;
      return;
    }
    // Not even two megabytes: the first Allocate reports it.
    if (region_bytes_ == kRegionBytesMin) {
      range_ = nullptr;
      return;
    }
  }
}

Arena::~Arena() {
  if (range_ == nullptr) return;
  for (uint32_t i = 0; i < kRegions; ++i) {
    ASAN_UNPOISON_MEMORY_REGION(At(i, 0), base_ + regions_[i].frontier * kPageBytes - At(i, 0));
  }
  munmap(range_, range_bytes_);
}

size_t Arena::RoundUp(size_t bytes) { return bytes <= kBlockBytesMax ? kClassBytes[ClassOf(bytes)] : bytes; }

uint8_t* Arena::Allocate(uint32_t region, size_t bytes) {
  STORE_CHECK(bytes <= kBlockBytesMax);
  const uint8_t size_class = ClassOf(bytes);
  uint32_t page_index = with_room_[size_class][region];
  if (page_index == kNoPage) {
    page_index = TakePage(region, size_class);
    if (page_index == kNoPage) return nullptr;
  }
  Page& page = pages_[page_index];
  const size_t block_bytes = kClassBytes[size_class];
  uint8_t* page_base = base_ + size_t{page_index} * kPageBytes;
  uint8_t* block;
  if (page.free_head != kNoBlock) {
    block = page_base + page.free_head * kGranule;
    ASAN_UNPOISON_MEMORY_REGION(block, block_bytes);
    memcpy(&page.free_head, block, sizeof(page.free_head));
  } else {
    block = page_base + page.fresh * block_bytes;
    ASAN_UNPOISON_MEMORY_REGION(block, block_bytes);
    ++page.fresh;
  }
  ++page.used;
  if (page.free_head == kNoBlock && (page.fresh + size_t{1}) * block_bytes > kPageBytes) Unlink(page_index);
  used_bytes_ += block_bytes;
  return block;
}

void Arena::Free(const void* freed) {
  auto* block = static_cast<uint8_t*>(const_cast<void*>(freed));
  const auto offset = static_cast<size_t>(block - base_);
  STORE_CHECK(offset < kRegions * region_bytes_);
  const auto page_index = static_cast<uint32_t>(offset / kPageBytes);
  Page& page = pages_[page_index];
  STORE_CHECK(page.used > 0);
  const size_t block_bytes = kClassBytes[page.size_class];
  memcpy(block, &page.free_head, sizeof(page.free_head));
  ASAN_POISON_MEMORY_REGION(block, block_bytes);
  page.free_head = static_cast<uint16_t>(offset % kPageBytes / kGranule);
  used_bytes_ -= block_bytes;
  if (--page.used == 0) {
    if (page.listed) Unlink(page_index);
    regions_[page.region].empty.push_back(page_index);
    may_release_ = true;
  } else if (!page.listed) {
    Link(page_index);
  }
}

[[gnu::noinline]] uint32_t Arena::TakePage(uint32_t region_index, uint8_t size_class) {
  Region& region = regions_[region_index];
  uint32_t index;
  if (!region.empty.empty()) {
    index = region.empty.back();
    region.empty.pop_back();
  } else {
    if (!region.released.empty()) {
      index = region.released.back();
      region.released.pop_back();
    } else {
      if (region.frontier >= region.writable_limit && !MakeWritable(region)) return kNoPage;
      index = region.frontier++;
      ASAN_POISON_MEMORY_REGION(base_ + size_t{index} * kPageBytes, kPageBytes);
    }
    ++pages_held_;
  }
  pages_[index] = Page{.size_class = size_class,
                       .region = static_cast<uint8_t>(region_index),
                       .listed = false,
                       .used = 0,
                       .fresh = 0,
                       .free_head = kNoBlock};
  Link(index);
  return index;
}

// In steps, so that under strict overcommit only what is used counts.
bool Arena::MakeWritable(Region& region) {
  const uint32_t first = region.writable_limit;
  const uint32_t limit = std::min(region.limit, first + kWritableStepPages);
  if (first == limit) return false;
  const size_t metadata_start = RoundDownToSystemPage(first * sizeof(Page));
  const size_t metadata_end = RoundUpToSystemPage(limit * sizeof(Page));
  if (mprotect(static_cast<uint8_t*>(range_) + metadata_start, metadata_end - metadata_start, PROT_READ | PROT_WRITE) !=
          0 ||
      mprotect(base_ + first * kPageBytes, (limit - first) * kPageBytes, PROT_READ | PROT_WRITE) != 0) {
    return false;
  }
  region.writable_limit = limit;
  return true;
}

bool Arena::ReleaseStep(size_t pages) {
  if (!may_release_) return false;
  for (Region& region : regions_) {
    for (; region.empty.size() > kReservePages; --pages) {
      if (pages == 0) return true;
      const uint32_t page = region.empty.back();
      region.empty.pop_back();
      madvise(base_ + page * kPageBytes, kPageBytes, MADV_DONTNEED);
      region.released.push_back(page);
      --pages_held_;
    }
  }
  may_release_ = false;
  return false;
}

void Arena::Link(uint32_t index) {
  Page& page = pages_[index];
  uint32_t& head = with_room_[page.size_class][page.region];
  page.previous = kNoPage;
  page.next = head;
  page.listed = true;
  if (head != kNoPage) pages_[head].previous = index;
  head = index;
}

void Arena::Unlink(uint32_t index) {
  Page& page = pages_[index];
  if (page.previous != kNoPage) {
    pages_[page.previous].next = page.next;
  } else {
    with_room_[page.size_class][page.region] = page.next;
  }
  if (page.next != kNoPage) pages_[page.next].previous = page.previous;
  page.listed = false;
}

}  // namespace tessera::store
