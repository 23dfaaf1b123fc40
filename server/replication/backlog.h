// The recent part of the stream, for replicas that reconnect.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>
#include <vector>

namespace tessera {

// The stream's last `capacity` bytes, so that a replica that was away briefly gets only what it missed, and before them
// what the slowest replica has still to read: one copy for all. Takes memory as it fills. Offsets count the bytes
// written before: a reader that has everything up to `offset` goes on with Read(offset).
class Backlog {
 public:
  static constexpr size_t kBlockBytes = size_t{16} << 10;  // and the least capacity

  // `start` is the stream offset of the first byte to come.
  Backlog(size_t capacity, int64_t start) : capacity_(static_cast<int64_t>(capacity)), end_(start) {}
  void Append(std::string_view commands);  // whole ones
  // Continues at `offset`, after bytes that changed no data and are not known any more. A filler takes their place. If
  // that is impossible, the earlier contents are dropped.
  void AppendGapUpTo(int64_t offset);
  // The end of the gap if `offset` is inside one, because a reader cannot start within a filler. Otherwise `offset`.
  int64_t SkipGap(int64_t offset) const;
  void Resize(size_t capacity) { capacity_ = static_cast<int64_t>(capacity); }
  // Frees what is beyond the capacity, but nothing from offset `unread` on.
  void Trim(int64_t unread);

  int64_t first() const;  // oldest offset that a replica may come back with
  int64_t end() const { return end_; }
  bool Holds(int64_t offset) const { return offset >= first() && offset <= end_; }
  // Some of the commands from `offset` on, at least one before end(); valid until the next change.
  std::string_view Read(int64_t offset) const;
  size_t size() const { return static_cast<size_t>(end_ - first()); }
  // Bytes beyond the capacity, held because a replica has not read them yet.
  size_t held_for_readers() const;
  // The same with their part of what the allocator adds to the blocks.
  size_t memory_for_readers() const;

 private:
  // Ends where a command ends. A command that is longer than a block has one of its own.
  struct Block {
    int64_t first;
    std::vector<char> bytes;
    size_t slack = 0;  // the memory beyond `bytes`; it is known once the block is complete
    int64_t end() const { return first + static_cast<int64_t>(bytes.size()); }
  };
  int64_t capacity_, end_;
  std::deque<Block> blocks_;
  size_t slack_ = 0;  // of all blocks
  struct Gap {
    int64_t first, end;
  };
  std::deque<Gap> gaps_;
};

}  // namespace tessera
