// Moves the bytes of a large buffer without holding them twice. A copy of ten megabytes in one step can take a small
// container past its limit, before anything can measure the growth.
#pragma once

#include <sys/mman.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace tessera {

// Passes `from` to `append` in pieces, and returns their pages to the system. The contents of `from` are unspecified
// afterwards. `piece_bytes` is a multiple of every page size. A buffer of fewer than four pieces keeps its pages,
// because the allocator soon uses them again.
void MoveInPieces(std::span<char> from, size_t piece_bytes, const auto& append) {
  const bool releases = from.size() >= 4 * piece_bytes;
  while (!from.empty()) {
    const size_t bytes = std::min(from.size(), piece_bytes - reinterpret_cast<uintptr_t>(from.data()) % piece_bytes);
    append(std::string_view(from.data(), bytes));
    // The pages of a shorter piece may hold other data.
    if (releases && bytes == piece_bytes) madvise(from.data(), bytes, MADV_DONTNEED);
    from = from.subspan(bytes);
  }
}

}  // namespace tessera
