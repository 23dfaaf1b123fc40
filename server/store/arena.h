// Slab arena for entries and small tables: blocks that 32 bits name, where it is known which region they are in.
//
// One large range of addresses is reserved at the start; nothing of it is resident until used. It consists of sixteen
// regions of the same size. Whoever allocates chooses one, by something that is at hand wherever the block is looked
// for (RegionOf in hash.h), and a handle counts granules of 4 bytes from the start of the region: up to 16 GiB each.
//
// A region is cut into pages of 32 KiB, each serving one size class; what a page needs to know about itself lives in a
// side array, so that a block has no header. A page whose last block is freed can serve any class again; beyond a small
// reserve, empty pages are given back to the system by ReleaseStep: a call into the kernel each, and when much is freed
// in random order, all pages become empty at about the same time.
//
// Allocate returns null when the region, or the memory the system grants, is exhausted. Freeing a block twice or a
// foreign one is a bug. One thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace tessera::store {

class Arena {
 public:
  static constexpr size_t kGranule = 4;
  static constexpr size_t kPageBytes = 32 * 1024;
  static constexpr size_t kBlockBytesMax = 4096;
  static constexpr uint32_t kRegions = 16;

  // Reserves `bytes` of address space (at most 256 GiB), or as much of it as the system allows.
  explicit Arena(size_t bytes);
  ~Arena();
  Arena(const Arena&) = delete;
  Arena& operator=(const Arena&) = delete;

  [[nodiscard]] uint8_t* Allocate(uint32_t region, size_t bytes);
  void Free(const void* block);

  uint8_t* At(uint32_t region, uint32_t handle) const {
    return base_ + region * region_bytes_ + size_t{handle} * kGranule;
  }
  uint32_t HandleOf(uint32_t region, const void* block) const {
    return static_cast<uint32_t>((static_cast<const uint8_t*>(block) - At(region, 0)) / kGranule);
  }

  // Gives up to `pages` empty pages back to the system; true while there are more.
  bool ReleaseStep(size_t pages);

  // The size a block of `bytes` really takes.
  static size_t RoundUp(size_t bytes);

  size_t used_bytes() const { return used_bytes_; }
  // Pages in use, or empty and not given back; what they make resident is at most this.
  size_t held_bytes() const { return pages_held_ * kPageBytes; }

 private:
  static constexpr uint32_t kNoPage = 0;
  static constexpr uint16_t kNoBlock = 0xffff;

  // Pages are numbered through all regions.
  struct Page {
    uint8_t size_class;
    uint8_t region : 7;
    bool listed : 1;     // in the list of pages with room
    uint16_t used;       // blocks handed out
    uint16_t fresh;      // blocks from here on were never handed out
    uint16_t free_head;  // first freed block, in granules; linked through their first bytes
    uint32_t previous;
    uint32_t next;
  };
  struct Region {
    uint32_t frontier = 0;        // pages from here on were never used
    uint32_t writable_limit = 0;  // pages below are readable and writable
    uint32_t limit = 0;
    std::vector<uint32_t> empty;     // still resident; some are kept as a reserve
    std::vector<uint32_t> released;  // empty, given back to the system
  };

  uint32_t TakePage(uint32_t region, uint8_t size_class);
  bool MakeWritable(Region& region);
  void Link(uint32_t page);
  void Unlink(uint32_t page);

  uint8_t* base_ = nullptr;
  size_t region_bytes_ = 0;
  Page* pages_ = nullptr;
  void* range_ = nullptr;
  size_t range_bytes_ = 0;
  size_t pages_held_ = 0;
  size_t used_bytes_ = 0;
  bool may_release_ = false;  // a page has become empty since ReleaseStep found no more
  std::array<Region, kRegions> regions_;
  std::vector<std::array<uint32_t, kRegions>> with_room_;  // per class: first page with a free block
};

}  // namespace tessera::store
