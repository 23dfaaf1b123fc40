#include "server/store/bits.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "server/base/processor/bit_count.h"
#include "server/base/processor/wide_words.h"

namespace tessera::store {
namespace {

using Wide = unsigned __int128;

uint64_t LoadWord(const char* at) {
  uint64_t word;
  std::memcpy(&word, at, sizeof(word));
  return word;
}

uint8_t ByteAt(std::string_view bytes, uint64_t at) { return static_cast<uint8_t>(bytes[at]); }

// The bits of one byte from `first` to `last`, numbered from its highest.
uint8_t ByteMask(unsigned first, unsigned last) {
  return static_cast<uint8_t>((0xffu >> first) & (0xffu << (7 - last)));
}

// The processor's own prefetching stops at the end of each page.
constexpr size_t kPrefetchAheadBytes = 1024;

// Combines the whole words of the first `size` bytes, and returns their bytes.
template <typename Word, typename Operation>
size_t CombineWords(char* target, const char* source, size_t size, Operation operation) {
  const size_t end = size / sizeof(Word) * sizeof(Word);
#pragma GCC unroll 4
  for (size_t at = 0; at != end; at += sizeof(Word)) {
    __builtin_prefetch(source + at + kPrefetchAheadBytes);
    Word a, b;
    std::memcpy(&a, target + at, sizeof a);
    std::memcpy(&b, source + at, sizeof b);
    operation(a, b);
    std::memcpy(target + at, &a, sizeof a);
  }
  return end;
}

template <typename Operation>
void Combine(char* target, const char* source, size_t size, Operation operation) {
  const size_t done =
      processor::WithWidestWords([=]<typename Word>() { return CombineWords<Word>(target, source, size, operation); });
  CombineWords<uint8_t>(target + done, source + done, size - done, operation);
}

// The bytes of the blocks at the beginning that hold nothing but this word.
size_t SkipBlocksOf(uint64_t word, std::string_view bytes) {
  return processor::WithWidestWords([=]<typename Word>() {
    constexpr size_t kBlockBytes = 256;
    size_t at = 0;
    for (; bytes.size() - at >= kBlockBytes; at += kBlockBytes) {
      Word differences = {};
#pragma GCC unroll 16
      for (size_t i = 0; i != kBlockBytes; i += sizeof(Word)) {
        Word next;
        std::memcpy(&next, bytes.data() + at + i, sizeof next);
        differences |= next ^ word;
      }
      uint64_t any = 0;
      for (size_t lane = 0; lane < sizeof(Word) / sizeof any; ++lane) any |= differences[lane];
      if (any != 0) break;
    }
    return at;
  });
}

}  // namespace

uint64_t CountBits(std::string_view bytes) { return processor::CountBits(bytes.data(), bytes.size()); }

uint64_t CountBits(std::string_view bytes, uint64_t first, uint64_t last) {
  const uint64_t first_byte = first / 8, last_byte = last / 8;
  if (first_byte == last_byte)
    return static_cast<uint64_t>(std::popcount<uint8_t>(ByteAt(bytes, first_byte) & ByteMask(first % 8, last % 8)));
  return static_cast<uint64_t>(std::popcount<uint8_t>(ByteAt(bytes, first_byte) & ByteMask(first % 8, 7))) +
         CountBits(bytes.substr(first_byte + 1, last_byte - first_byte - 1)) +
         static_cast<uint64_t>(std::popcount<uint8_t>(ByteAt(bytes, last_byte) & ByteMask(0, last % 8)));
}

std::optional<uint64_t> FindBit(std::string_view bytes, bool wanted, uint64_t first, uint64_t last) {
  // Ones are what is looked for; for zeros everything is read inverted.
  const uint8_t flip = wanted ? 0x00 : 0xff;
  const uint64_t dull_word = wanted ? 0 : ~uint64_t{0};
  const uint64_t last_byte = last / 8;
  uint64_t at = first / 8;
  unsigned first_in_byte = first % 8;
  while (at <= last_byte) {
    const auto is_dull = [&] { return last_byte - at >= 8 && LoadWord(bytes.data() + at) == dull_word; };
    if (first_in_byte == 0 && is_dull()) {
      at += SkipBlocksOf(dull_word, bytes.substr(at, last_byte - at));
      while (is_dull()) at += 8;
    }
    const uint8_t mask = ByteMask(first_in_byte, at == last_byte ? last % 8 : 7);
    const uint8_t found = static_cast<uint8_t>((ByteAt(bytes, at) ^ flip) & mask);
    if (found != 0) return at * 8 + static_cast<uint64_t>(std::countl_zero(found));
    first_in_byte = 0;
    ++at;
  }
  return std::nullopt;
}

void CombineBits(std::span<char> target, std::string_view source, BitOperation operation) {
  switch (operation) {
    case BitOperation::kAnd:
      Combine(target.data(), source.data(), source.size(), [](auto& a, const auto& b) { a &= b; });
      std::fill(target.begin() + static_cast<ptrdiff_t>(source.size()), target.end(), '\0');
      return;
    case BitOperation::kOr:
      return Combine(target.data(), source.data(), source.size(), [](auto& a, const auto& b) { a |= b; });
    case BitOperation::kXor:
      return Combine(target.data(), source.data(), source.size(), [](auto& a, const auto& b) { a ^= b; });
    case BitOperation::kAndNot:
      return Combine(target.data(), source.data(), source.size(), [](auto& a, const auto& b) { a &= ~b; });
  }
}

void AccumulateBits(std::span<char> seen, std::span<char> seen_again, std::string_view source) {
  const auto accumulate = [=]<typename Word>(size_t at = 0) {
    char *const first = seen.data(), *const second = seen_again.data();
    for (const std::string_view bits = source; bits.size() - at >= sizeof(Word); at += sizeof(Word)) {
      __builtin_prefetch(bits.data() + at + kPrefetchAheadBytes);
      Word once, again, added;
      std::memcpy(&once, first + at, sizeof once);
      std::memcpy(&again, second + at, sizeof again);
      std::memcpy(&added, bits.data() + at, sizeof added);
      again |= once & added;
      once |= added;
      std::memcpy(first + at, &once, sizeof once);
      std::memcpy(second + at, &again, sizeof again);
    }
    return at;
  };
  accumulate.operator()<uint8_t>(processor::WithWidestWords(accumulate));
}

void InvertBits(std::span<char> bytes) {
  Combine(bytes.data(), bytes.data(), bytes.size(), [](auto& a, const auto&) { a = ~a; });
}

uint64_t ReadBits(std::string_view bytes, uint64_t offset, unsigned width) {
  const uint64_t first = offset / 8, last = (offset + width - 1) / 8;  // at most nine bytes
  Wide window = 0;
  for (uint64_t at = first; at <= last; ++at) window = window << 8 | (at < bytes.size() ? ByteAt(bytes, at) : 0u);
  window >>= 8 * (last + 1) - (offset + width);
  return width == 64 ? static_cast<uint64_t>(window) : static_cast<uint64_t>(window) & ((uint64_t{1} << width) - 1);
}

void WriteBits(std::span<char> bytes, uint64_t offset, unsigned width, uint64_t value) {
  const uint64_t first = offset / 8, last = (offset + width - 1) / 8;
  const auto behind = static_cast<unsigned>(8 * (last + 1) - (offset + width));
  const Wide mask = ((Wide{1} << width) - 1) << behind;
  const Wide fresh = Wide{value} << behind & mask;
  for (uint64_t at = first; at <= last; ++at) {
    const auto shift = static_cast<unsigned>(8 * (last - at));
    const auto kept = static_cast<uint8_t>(static_cast<uint8_t>(bytes[at]) & ~static_cast<uint8_t>(mask >> shift));
    bytes[at] = static_cast<char>(kept | static_cast<uint8_t>(fresh >> shift));
  }
}

}  // namespace tessera::store
