// How much memory the process uses, as the allocator and the kernel see it. Which allocator is linked is found out at
// run time, so nothing else needs to know. Any thread; a call costs some microseconds.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

namespace tessera {

struct MemoryUsage {
  size_t allocated = 0;  // bytes handed out
  size_t active = 0;     // in pages that hold at least one such byte; equals `allocated` where unknown
  size_t resident = 0;   // mapped by the allocator; equals `rss` where unknown
  size_t rss = 0;        // resident set of the process
};

MemoryUsage ReadMemoryUsage();
// The resident set alone.
size_t ResidentBytes();
// The same without mapped files, which the kernel can drop.
size_t AnonymousResidentBytes();
// What the allocator holds beyond the bytes handed out, as of the last AllocatedBytes. Only jemalloc reports it.
struct HeapWaste {
  size_t gaps = 0;        // in pages that are partly used
  size_t free_pages = 0;  // not returned to the kernel yet
};
std::optional<HeapWaste> LastHeapWaste();
// Returns the blocks that the allocator keeps for the calling thread to their pages.
void FlushThreadCache();
// Bytes handed out, alone: cheaper, for checks made often.
size_t AllocatedBytes();
// Running totals of the calling thread, kept by the allocator; null where it has none. Reading them costs nothing.
struct ThreadAllocations {
  const uint64_t* allocated = nullptr;
  const uint64_t* freed = nullptr;
};
ThreadAllocations AllocationsOfThisThread();
// jemalloc gives each thread an arena, and what is freed goes back to the arena it came from. Other allocators ignore
// these two.
unsigned ArenaOfThisThread();
void AllocateFromArena(unsigned arena);
// "jemalloc", "mimalloc" or "libc".
std::string_view AllocatorName();
// Memory of the machine in bytes; 0 when unknown.
size_t SystemMemory();
// The part of it that is free, or only a cache; 0 when unknown.
size_t AvailableSystemMemory();
// Gives unused pages back to the kernel as far as the allocator can (MEMORY PURGE).
void ReleaseUnusedMemory();

}  // namespace tessera
