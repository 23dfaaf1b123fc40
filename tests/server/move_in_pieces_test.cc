#include "server/base/move_in_pieces.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

namespace tessera {
namespace {

constexpr size_t kMovedPieceBytes = 256 << 10;

std::string MovedInPieces(std::span<char> from) {
  std::string to;
  MoveInPieces(from, kMovedPieceBytes, [&to](std::string_view piece) { to.append(piece); });
  return to;
}

TEST(MoveInPieces, MovesEveryByteAndLeavesItsNeighboursAlone) {
  std::string original(3 << 20, '\0');
  for (size_t i = 0; i < original.size(); ++i) original[i] = static_cast<char>(1 + i % 251);
  for (const size_t begin : {0U, 1U, 5000U}) {
    for (const size_t bytes : {0U, 100U, 1U << 20, (2U << 20) + 7}) {
      std::string from = original;
      const std::string to = MovedInPieces(std::span(from).subspan(begin, bytes));
      EXPECT_TRUE(to == original.substr(begin, bytes)) << bytes << " from " << begin;
      from.replace(begin, bytes, original, begin, bytes);
      EXPECT_TRUE(from == original) << bytes << " from " << begin;
    }
  }
}

TEST(MoveInPieces, ReturnsOnlyThePagesOfALargeBuffer) {
  std::string large(4 * kMovedPieceBytes, 'x'), small(large.size() - 1, 'x');
  MovedInPieces(large);
  MovedInPieces(small);
  EXPECT_EQ(large[large.size() / 2], '\0');  // the kernel supplies a fresh page
  EXPECT_EQ(small.find('\0'), std::string::npos);
}

}  // namespace
}  // namespace tessera
