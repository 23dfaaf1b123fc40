#include "server/requests/input_buffer.h"

#include <algorithm>
#include <utility>

#include "server/base/move_in_pieces.h"
#include "server/base/reused_buffer.h"

namespace tessera {
namespace {

// A larger block would not stay in the cache anyway.
constexpr size_t kSpareBytesMax = 2 << 20;
constexpr size_t kInputPieceBytes = 2 << 20;

InputBlock NewInputBlock(size_t capacity) {
  if (capacity == 0) return {};
  return {std::make_unique_for_overwrite<char[]>(capacity), capacity};
}

}  // namespace

void InputBuffer::Reserve(size_t capacity, InputBlock& spare) {
  if (capacity <= block_.capacity) return;
  // The whole block counts as this client's memory.
  const bool fits = capacity <= spare.capacity && spare.capacity <= capacity + capacity / 2;
  InputBlock larger = fits ? std::exchange(spare, {}) : NewInputBlock(capacity);
  char* end = larger.bytes.get();
  MoveInPieces({block_.bytes.get(), size_}, kInputPieceBytes,
               [&end](std::string_view piece) { end = std::copy(piece.begin(), piece.end(), end); });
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
