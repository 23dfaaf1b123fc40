// The file in tiering-dir. It is scratch space: it is never synced, and it is useless after a restart.
//
// It has a header, and then slots for one segment each. It is opened with O_DIRECT where the file system allows that,
// so that it takes no page cache. All functions block, so a serving loop leaves them to threads.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "protocol/error.h"

namespace tessera::tiering {

inline constexpr size_t kSegmentBytes = 2 << 20;

// Aligned memory for one segment. It does not come from the allocator, so it is not part of used_memory.
struct UnmapSegment {
  void operator()(char* memory) const;
};
using SegmentBuffer = std::unique_ptr<char, UnmapSegment>;
SegmentBuffer NewSegmentBuffer();

class ValueFile {
 public:
  ValueFile() = default;
  ValueFile(const ValueFile&) = delete;
  ~ValueFile();

  // Also deletes the files that dead servers have left in the directory.
  Error Create(const std::string& directory);
  void Remove() const;
  void ReopenForReading();  // after a fork

  const std::string& path() const { return path_; }
  int fd() const { return fd_; }
  bool is_direct() const { return is_direct_; }
  size_t alignment() const { return alignment_; }  // of the offsets, sizes and addresses of reads
  static uint64_t OffsetOf(uint32_t slot);

  // These return 0 or an errno. They round `bytes` up to whole blocks.
  int WriteSlot(uint32_t slot, const char* buffer, size_t bytes) const;
  int ReadSlot(uint32_t slot, char* buffer, size_t bytes) const;
  int ReserveSlot(uint32_t slot) const;
  // These return space to the file system.
  void PunchHole(uint32_t slot) const;
  void Truncate(uint32_t slots) const;

 private:
  void TryDirectIo(char* buffer);

  std::string path_;
  int fd_ = -1;
  bool is_direct_ = false;
  size_t alignment_ = 1;
};

// Reads many places of the file at once. It uses the kernel's AIO, which container runtimes allow, unlike io_uring.
// Without AIO it reads one place after the other. One thread at a time.
class BatchReader {
 public:
  static constexpr size_t kPlacesMax = 128;
  struct Place {
    uint64_t offset;
    std::span<char> destination;  // bytes beyond the end of the file are zeros
    int error = 0;
  };

  explicit BatchReader(const ValueFile& file);
  BatchReader(const BatchReader&) = delete;
  ~BatchReader();

  void Read(std::span<Place> places) const;

 private:
  // Returns the number of places that the kernel has accepted.
  size_t ReadWithAio(std::span<Place> places) const;

  const int fd_;
  unsigned long context_ = 0;
};

}  // namespace tessera::tiering
