// What the index of a large sorted set holds of each member: enough to tell whether a member is there and where.
//
//   element = hash score locator  three packed values: 32 bits of the member's hash, its score, a string
//   locator = ""                  few members have this score: look at all of them
//           | head rest           the first head / 2 bytes of the set's sample, then `rest`. This is the whole
//                                 member, or, if head (a packed integer) is odd, what tells it from its neighbours
//
// The sample is one of the members: those that share a score mostly begin alike, and need not repeat it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "server/store/packed.h"

namespace tessera::store {

inline size_t CommonPrefix(std::string_view a, std::string_view b) {
  constexpr size_t kBlock = 256, kWord = 8;
  const size_t size = std::min(a.size(), b.size());
  size_t same = 0;
  while (same + kBlock <= size && memcmp(&a[same], &b[same], kBlock) == 0) same += kBlock;
  while (same + kWord <= size && memcmp(&a[same], &b[same], kWord) == 0) same += kWord;
  while (same < size && a[same] == b[same]) ++same;
  return same;
}

class IndexedMember {
 public:
  enum class Holds : uint8_t { kNothing, kBeginning, kMember };

  explicit IndexedMember(const uint8_t* element) {
    const uint8_t* const score_at = SkipPacked(element);
    score = UnpackNumber(score_at);
    const uint8_t* const locator_at = SkipPacked(score_at);
    if (*locator_at == 0) return;
    const std::string_view locator = Unpack(locator_at).text;
    const auto* const head = reinterpret_cast<const uint8_t*>(locator.data());
    shared = static_cast<size_t>(UnpackInteger(head)) / 2;
    holds = UnpackInteger(head) % 2 == 0 ? Holds::kMember : Holds::kBeginning;
    rest = locator.substr(static_cast<size_t>(SkipPacked(head) - head));
  }

  // 0: this is another member. Two members may agree in hash and score; the one that fits best is the right one, since
  // whatever remains still fits the other.
  size_t Fits(std::string_view member, std::string_view sample) const {
    if (holds == Holds::kNothing) return 1;
    const size_t size = shared + rest.size();
    if (holds == Holds::kMember ? member.size() != size : member.size() < size) return 0;
    if (member.substr(shared, rest.size()) != rest || member.substr(0, shared) != sample.substr(0, shared)) return 0;
    return holds == Holds::kMember ? SIZE_MAX : 2 + size;
  }

  void AppendText(std::string_view sample, PackBuffer* out) const {
    out->append(sample.substr(0, shared));
    out->append(rest);
  }

  double score;
  Holds holds = Holds::kNothing;
  size_t shared = 0;
  std::string_view rest;
};

// The locator of a member. `shared_with_neighbours()` is the longest beginning that a member of the same score has too.
template <typename SharedWithNeighbours>
void AppendLocator(std::string_view member, std::string_view sample, SharedWithNeighbours shared_with_neighbours,
                   PackBuffer* out) {
  // A locator repeats at most so many bytes to hold its member whole. Finding the member then ends in the index.
  constexpr size_t kWholeBytesMax = 40;
  // With these, a locator still tells its member from the neighbours when more members have come between.
  constexpr size_t kSpareBytes = 3;
  size_t shared = CommonPrefix(member, sample), length = member.size();
  if (length - shared > kWholeBytesMax) length = std::min(length, shared_with_neighbours() + 1 + kSpareBytes);
  shared = std::min(shared, length);
  PackBuffer head;
  AppendPackedInteger(static_cast<int64_t>(shared * 2 + (length < member.size())), &head);
  AppendPackedLength(head.size() + length - shared, out);
  out->append(head);
  out->append(member.substr(shared, length - shared));
}

}  // namespace tessera::store
