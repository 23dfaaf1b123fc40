#include "server/replication/backlog.h"

#include <malloc.h>

#include <algorithm>
#include <cassert>
#include <iterator>
#include <string>
#include <utility>

#include "server/replication/filler.h"

namespace tessera {

bool Backlog::Append(std::string_view commands) {
  const bool needs_block = blocks_.empty() || blocks_.back().bytes().size() + commands.size() > kBlockBytes;
  if (needs_block) {
    if (!blocks_.empty()) {
      Block& last = blocks_.back();
      last.bytes().shrink_to_fit();
      constexpr size_t kSharedStorageBytes = 64;
      last.slack = sizeof last + kSharedStorageBytes + malloc_usable_size(last.bytes().data()) - last.bytes().size();
      slack_ += last.slack;
    }
    blocks_.emplace_back(end_);
    blocks_.back().bytes().reserve(std::max(commands.size(), kBlockBytes));
  }
  std::vector<char>& bytes = blocks_.back().bytes();
  bytes.insert(bytes.end(), commands.begin(), commands.end());
  end_ += static_cast<int64_t>(commands.size());
  return needs_block;
}

void Backlog::AppendGapUpTo(int64_t offset) {
  const int64_t length = offset - end_;
  if (length == 0) return;
  std::string filler;
  if (length < 0 || length > capacity_ || !AppendFiller(filler, static_cast<size_t>(length))) {
    *this = Backlog(static_cast<size_t>(capacity_), offset);
    return;
  }
  gaps_.push_back({end_, offset});
  Append(filler);
}

int64_t Backlog::SkipGap(int64_t offset) const {
  const auto gap = std::ranges::upper_bound(gaps_, offset, {}, &Gap::end);
  return gap != gaps_.end() && gap->first < offset ? gap->end : offset;
}

int64_t Backlog::SkipLargeCommand(int64_t offset) const {
  if (offset < oldest_held() || offset >= end_) return offset;
  if (offset >= oldest_in_memory()) {
    const Block& block = *BlockAt(offset);
    return block.size() > capacity_ && offset > block.first ? block.end() : offset;
  }
  auto extent = std::ranges::upper_bound(extents_, offset, {}, &Extent::end);
  if (extent->begins_command && (extent->ends_command || offset == extent->first)) return offset;
  while (!extent->ends_command) ++extent;
  return extent->end;
}

void Backlog::Trim(int64_t keep_from) {
  const int64_t memory_from = written_ == 0 ? keep_from : std::max(keep_from, extents_[written_ - 1].end);
  while (!blocks_.empty() && blocks_.front().end() <= memory_from) {
    // No replica resumes in the middle of a command. One that is longer than the capacity is of no use once it is read.
    const bool useless = blocks_.front().size() > capacity_;
    if (!useless && blocks_.front().end() > end_ - capacity_) break;
    slack_ -= blocks_.front().slack;
    blocks_.pop_front();
  }
  while (!extents_.empty() && extents_.front().end <= std::min(keep_from, oldest_in_memory())) {
    extents_.pop_front();
    if (written_ != 0) --written_;
  }
  while (!gaps_.empty() && gaps_.front().end <= oldest_held()) gaps_.pop_front();
}

int64_t Backlog::first() const { return std::max(oldest_in_memory(), end_ - capacity_); }

int64_t Backlog::oldest() const { return std::max(oldest_held(), unreadable_up_to_); }

std::deque<Backlog::Block>::const_iterator Backlog::BlockAt(int64_t offset) const {
  return std::prev(std::ranges::upper_bound(blocks_, offset, {}, &Block::first));
}

std::string_view Backlog::Read(int64_t offset) const {
  if (blocks_.empty() || offset < blocks_.front().first) return {};
  // A replica that keeps up reads the last block after every write.
  const Block& block = offset >= blocks_.back().first ? blocks_.back() : *BlockAt(offset);
  return std::string_view(block.bytes().data(), block.bytes().size()).substr(static_cast<size_t>(offset - block.first));
}

size_t Backlog::memory_for_readers() const {
  const size_t held = held_for_readers();
  if (held == 0) return 0;
  const double part = static_cast<double>(held) / static_cast<double>(held + size());
  return held + static_cast<size_t>(part * static_cast<double>(slack_));
}

std::optional<Backlog::Write> Backlog::NextWrite(int64_t unread) const {
  const int64_t next = extents_.empty() ? oldest_in_memory() : extents_.back().end;
  // A large command leaves the memory only when all of it is written.
  const bool is_within_command = !extents_.empty() && !extents_.back().ends_command;
  if (!is_within_command && first() - std::max(next, unread) < kSurplusBytes) return std::nullopt;
  Write write = {.extent = {.first = next, .end = next, .begins_command = !is_within_command}};
  Extent& extent = write.extent;
  for (auto block = BlockAt(next); block != std::prev(blocks_.end()); ++block) {
    if (extent.size() != 0 && block->end() - next > kExtentBytes) break;
    const int64_t end = std::min(block->end(), next + kExtentBytes);
    write.parts.emplace_back(block->bytes().data() + (extent.end - block->first),
                             static_cast<size_t>(end - extent.end));
    write.owners.push_back(block->storage);
    extent.end = end;
    extent.ends_command = end == block->end();
    if (block->size() > kExtentBytes) break;
  }
  if (extent.size() == 0) return std::nullopt;
  return write;
}

void Backlog::BeginWrite(Extent extent) {
  assert(extent.first == (extents_.empty() ? oldest_in_memory() : extents_.back().end));
  extents_.push_back(std::move(extent));
}

void Backlog::EndWrite(uint64_t id, uint64_t checksum) {
  if (IsNextToEnd(id)) extents_[written_++].checksum = checksum;
}

void Backlog::FailWrite(uint64_t id) {
  if (IsNextToEnd(id)) extents_.resize(written_);
}

const Backlog::Extent& Backlog::ExtentAt(int64_t offset) const {
  assert(written_ != 0 && offset >= extents_.front().first && offset < extents_[written_ - 1].end);
  return *std::ranges::upper_bound(extents_, offset, {}, &Extent::end);
}

void Backlog::MarkUnreadableUpTo(int64_t offset) { unreadable_up_to_ = std::max(unreadable_up_to_, offset); }

void Backlog::ForgetFile() {
  extents_.clear();
  written_ = 0;
}

}  // namespace tessera
