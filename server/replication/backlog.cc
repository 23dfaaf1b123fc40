#include "server/replication/backlog.h"

#include <malloc.h>

#include <algorithm>
#include <iterator>
#include <string>

#include "server/replication/filler.h"

namespace tessera {

void Backlog::Append(std::string_view commands) {
  if (blocks_.empty() || blocks_.back().bytes.size() + commands.size() > kBlockBytes) {
    if (!blocks_.empty()) {
      Block& last = blocks_.back();
      last.bytes.shrink_to_fit();
      last.slack = sizeof last + malloc_usable_size(last.bytes.data()) - last.bytes.size();
      slack_ += last.slack;
    }
    blocks_.push_back({end_, {}});
    blocks_.back().bytes.reserve(std::max(commands.size(), kBlockBytes));
  }
  std::vector<char>& bytes = blocks_.back().bytes;
  bytes.insert(bytes.end(), commands.begin(), commands.end());
  end_ += static_cast<int64_t>(commands.size());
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

void Backlog::Trim(int64_t unread) {
  while (!blocks_.empty() && blocks_.front().end() <= unread) {
    // No replica resumes in the middle of a command. One that is longer than the capacity is of no use once it is read.
    const bool useless = static_cast<int64_t>(blocks_.front().bytes.size()) > capacity_;
    if (!useless && blocks_.front().end() > end_ - capacity_) return;
    while (!gaps_.empty() && gaps_.front().end <= blocks_.front().end()) gaps_.pop_front();
    slack_ -= blocks_.front().slack;
    blocks_.pop_front();
  }
}

int64_t Backlog::first() const { return blocks_.empty() ? end_ : std::max(blocks_.front().first, end_ - capacity_); }

std::string_view Backlog::Read(int64_t offset) const {
  if (blocks_.empty() || offset < blocks_.front().first) return {};
  // A replica that keeps up reads the last block after every write.
  const Block& block = offset >= blocks_.back().first
                           ? blocks_.back()
                           : *std::prev(std::ranges::upper_bound(blocks_, offset, {}, &Block::first));
  return std::string_view(block.bytes.data(), block.bytes.size()).substr(static_cast<size_t>(offset - block.first));
}

size_t Backlog::held_for_readers() const {
  return blocks_.empty() ? 0 : static_cast<size_t>(first() - blocks_.front().first);
}

size_t Backlog::memory_for_readers() const {
  const size_t held = held_for_readers();
  if (held == 0) return 0;
  const double part = static_cast<double>(held) / static_cast<double>(held + size());
  return held + static_cast<size_t>(part * static_cast<double>(slack_));
}

}  // namespace tessera
