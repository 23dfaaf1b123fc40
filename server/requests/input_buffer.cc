#include "server/requests/input_buffer.h"

#include <sys/mman.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "server/base/reused_buffer.h"

namespace tessera {
namespace {

// A larger block would not stay in the cache anyway.
constexpr size_t kSpareBytesMax = 2 << 20;

InputBlock NewInputBlock(size_t capacity) {
  if (capacity == 0) return {};
  return {std::make_unique_for_overwrite<char[]>(capacity), capacity};
}

// Returns the pages of `from` to the system while it copies them, so that a huge request is never resident twice.
void MoveBytes(std::span<char> from, char* to) {
  constexpr size_t kPieceBytes = 2 << 20;  // a multiple of every page size
  constexpr size_t kHugeBytes = 4 * kPieceBytes;
  const bool is_huge = from.size() >= kHugeBytes;
  while (!from.empty()) {
    const size_t bytes = std::min(from.size(), kPieceBytes - reinterpret_cast<uintptr_t>(from.data()) % kPieceBytes);
    to = std::copy_n(from.data(), bytes, to);
    if (is_huge && bytes == kPieceBytes) madvise(from.data(), bytes, MADV_DONTNEED);
    from = from.subspan(bytes);
  }
}

}  // namespace

void InputBuffer::Reserve(size_t capacity, InputBlock& spare) {
  if (capacity <= block_.capacity) return;
  // The whole block counts as this client's memory.
  const bool fits = capacity <= spare.capacity && spare.capacity <= capacity + capacity / 2;
  InputBlock larger = fits ? std::exchange(spare, {}) : NewInputBlock(capacity);
  MoveBytes({block_.bytes.get(), size_}, larger.bytes.get());
  block_ = std::move(larger);
}

void InputBuffer::Consume(size_t bytes, InputBlock& spare) {
  if (bytes == 0) return;
  const std::string_view rest = view().substr(bytes);
  size_ = rest.size();
  if (block_.capacity <= kBufferBytesKept || rest.size() > kBufferBytesKept) {
    std::copy(rest.begin(), rest.end(), block_.bytes.get());
    return;
  }
  InputBlock large = std::exchange(block_, NewInputBlock(rest.size()));
  std::copy_n(rest.data(), rest.size(), block_.bytes.get());
  if (large.capacity <= kSpareBytesMax) spare = std::move(large);
}

}  // namespace tessera
