// The recent part of the stream, for replicas that reconnect or are behind.
//
//   oldest()              oldest_in_memory()          first()                end()
//      | extents in the file |  blocks beyond the capacity |  the capacity  |
//
// This class only knows which bytes are where. backlog_file.h writes and reads the extents.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "protocol/byte_share.h"

namespace tessera {

class BacklogSegment;

// The stream's last `capacity` bytes, so that a replica that was away briefly gets only what it missed, and before them
// what the slowest replica has still to read: one copy for all. Takes memory as it fills. Offsets count the bytes
// written before: a reader that has everything up to `offset` goes on with Read(offset).
class Backlog {
 public:
  static constexpr size_t kBlockBytes = size_t{16} << 10;  // and the least capacity
  static constexpr int64_t kExtentBytes = 1 << 20;
  // A reader may be this far beyond the capacity before anything goes to the file.
  static constexpr int64_t kSurplusBytes = 4 << 20;

  // `start` is the stream offset of the first byte to come.
  Backlog(size_t capacity, int64_t start) : capacity_(static_cast<int64_t>(capacity)), end_(start) {}
  // Takes whole commands. Returns true if it has allocated a block.
  bool Append(std::string_view commands);
  // Continues at `offset`, after bytes that changed no data and are not known any more. A filler takes their place. If
  // that is impossible, the earlier contents are dropped.
  void AppendGapUpTo(int64_t offset);
  // The end of the gap if `offset` is inside one, because a reader cannot start within a filler. Otherwise `offset`.
  int64_t SkipGap(int64_t offset) const;
  // The end of the command if `offset` is inside a large one, where no reader starts either. Otherwise `offset`.
  int64_t SkipLargeCommand(int64_t offset) const;
  void Resize(size_t capacity) { capacity_ = static_cast<int64_t>(capacity); }
  // Frees what is beyond the capacity. The stream from `keep_from` on stays, in memory unless it is in the file.
  void Trim(int64_t keep_from);

  int64_t first() const;  // oldest offset that any replica may come back with
  int64_t end() const { return end_; }
  int64_t oldest_in_memory() const { return blocks_.empty() ? end_ : blocks_.front().first; }
  int64_t oldest() const;  // from which a new reader can start
  bool Holds(int64_t offset) const { return offset >= first() && offset <= end_; }
  // Some of the commands from `offset` on, at least one before end(); valid until the next change. Empty if `offset` is
  // not in memory.
  std::string_view Read(int64_t offset) const;
  size_t size() const { return static_cast<size_t>(end_ - first()); }
  // Bytes in memory beyond the capacity, held because a replica may still need them.
  size_t held_for_readers() const { return static_cast<size_t>(first() - oldest_in_memory()); }
  // The same with their part of what the allocator adds to the blocks.
  size_t memory_for_readers() const;

  // ---- the file
  // At most kExtentBytes of the stream: whole commands, or a piece of one large command.
  struct Extent {
    int64_t first = 0, end = 0;
    bool begins_command = true, ends_command = true;
    // These are for the writer. A segment lives as long as an extent refers to it.
    uint64_t id = 0;
    std::shared_ptr<BacklogSegment> segment = {};
    uint64_t position = 0, checksum = 0;
    size_t size() const { return static_cast<size_t>(end - first); }
  };
  struct Storage {
    std::vector<char> bytes;
    // The memory of a block that the backlog has freed and a write still keeps. The writer chooses the total.
    protocol::ByteShare kept;
  };
  struct Write {
    Extent extent;
    std::vector<std::string_view> parts = {};
    std::vector<std::shared_ptr<Storage>> owners = {};  // `parts` stay valid and unchanged while these exist
  };
  // The next extent for the file, if a reader at `unread` is far enough behind.
  std::optional<Write> NextWrite(int64_t unread) const;
  void BeginWrite(Extent extent);
  // Writes end in the order in which they began. These two ignore an extent that was freed meanwhile.
  void EndWrite(uint64_t id, uint64_t checksum);
  void FailWrite(uint64_t id);  // the later ones are given up too
  // `offset` must be in the file only.
  const Extent& ExtentAt(int64_t offset) const;
  // No new reader may start before `offset`.
  void MarkUnreadableUpTo(int64_t offset);
  // No reader may be before oldest_in_memory().
  void ForgetFile();

 private:
  // Ends where a command ends. A command that is longer than a block has one of its own.
  struct Block {
    explicit Block(int64_t first) : first(first) {}
    Block(const Block&) = delete;
    ~Block() { storage->kept.Set(bytes().size() + slack); }

    int64_t first;
    const std::shared_ptr<Storage> storage = std::make_shared<Storage>();
    size_t slack = 0;  // the memory beyond the bytes; it is known once the block is complete
    std::vector<char>& bytes() const { return storage->bytes; }  // only those of the last block change
    int64_t size() const { return static_cast<int64_t>(bytes().size()); }
    int64_t end() const { return first + size(); }
  };
  std::deque<Block>::const_iterator BlockAt(int64_t offset) const;
  int64_t oldest_held() const { return written_ == 0 ? oldest_in_memory() : extents_.front().first; }
  bool IsNextToEnd(uint64_t id) const { return written_ < extents_.size() && extents_[written_].id == id; }

  int64_t capacity_, end_;
  std::deque<Block> blocks_;
  size_t slack_ = 0;  // of all blocks
  struct Gap {
    int64_t first, end;
  };
  std::deque<Gap> gaps_;
  // They have no holes. The first begins at or before oldest_in_memory(), and the last ends at or after it.
  std::deque<Extent> extents_;
  size_t written_ = 0;  // the other extents are being written
  int64_t unreadable_up_to_ = 0;
};

}  // namespace tessera
