// Bit streams, low bit first, and the two codes of Gorilla (Pelkonen et al., 2015) in Redis's variant.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <cstring>
#include <string_view>
#include <vector>

namespace tessera::time_series {

class BitWriter {
 public:
  // Appends the low `count` bits, at most 64.
  void Write(uint64_t bits, unsigned count) {
    if (count == 0) return;
    bits &= ~uint64_t{0} >> (64 - count);
    const unsigned used = size_ % 64;
    if (used != 0) words_.back() |= bits << used;
    if (used == 0 || used + count > 64) {
      // A chunk grows slowly and is kept for long, so it gets little spare capacity.
      if (words_.size() == words_.capacity()) words_.reserve(words_.size() + words_.size() / 4 + 2);
      words_.push_back(used == 0 ? bits : bits >> (64 - used));
    }
    size_ += count;
  }
  void ShrinkToFit() { words_.shrink_to_fit(); }

  uint64_t size() const { return size_; }
  std::string_view bytes() const { return {reinterpret_cast<const char*>(words_.data()), words_.size() * 8}; }

 private:
  std::vector<uint64_t> words_;
  uint64_t size_ = 0;
};

// Reads zeros past the end.
class BitReader {
 public:
  explicit BitReader(std::string_view bytes) : bytes_(bytes) {}

  uint64_t Read(unsigned count) {
    if (count == 0) return 0;
    const unsigned skipped = position_ % 64;
    uint64_t bits = Word(position_ / 64) >> skipped;
    if (skipped + count > 64) bits |= Word(position_ / 64 + 1) << (64 - skipped);
    position_ += count;
    return bits & ~uint64_t{0} >> (64 - count);
  }
  bool overran() const { return position_ > bytes_.size() * 8; }

 private:
  uint64_t Word(uint64_t index) const {
    uint64_t word = 0;
    if (index < bytes_.size() / 8) std::memcpy(&word, bytes_.data() + index * 8, 8);
    return word;
  }
  std::string_view bytes_;
  uint64_t position_ = 0;
};

// A signed number in the narrowest of seven widths. Up to six 1-bits, ended by a 0-bit if fewer, choose the width.
using Widths = std::array<unsigned, 7>;

inline void WriteSized(BitWriter& out, const Widths& widths, int64_t number) {
  const auto needed =
      number == 0 ? 0 : static_cast<unsigned>(std::bit_width(static_cast<uint64_t>(number ^ (number >> 63)))) + 1;
  unsigned choice = 0;
  while (widths[choice] < needed) ++choice;
  out.Write((1u << choice) - 1, std::min(choice + 1, 6u));
  out.Write(static_cast<uint64_t>(number), widths[choice]);
}

inline int64_t ReadSized(BitReader& in, const Widths& widths) {
  unsigned choice = 0;
  while (choice < 6 && in.Read(1) == 1) ++choice;
  const unsigned width = widths[choice];
  return width == 0 ? 0 : static_cast<int64_t>(in.Read(width) << (64 - width)) >> (64 - width);
}

// Timestamps as the change of their interval. The arithmetic wraps, because a payload may hold anything.
struct TimeCode {
  void Write(BitWriter& out, const Widths& widths, int64_t time) {
    const uint64_t next_interval = static_cast<uint64_t>(time) - last;
    WriteSized(out, widths, static_cast<int64_t>(next_interval - interval));
    *this = {static_cast<uint64_t>(time), next_interval};
  }
  int64_t Read(BitReader& in, const Widths& widths) {
    interval += static_cast<uint64_t>(ReadSized(in, widths));
    return static_cast<int64_t>(last += interval);
  }

  uint64_t last = 0, interval = 0;
};

// Doubles as the bits that differ from the one before:
//   0 | 1 0 bits-in-the-last-window | 1 1 leading-zeros:5 length-minus-1:6 bits
struct XorCode {
  void Write(BitWriter& out, double value) {
    const uint64_t difference = std::bit_cast<uint64_t>(value) ^ last;
    last ^= difference;
    out.Write(difference != 0, 1);
    if (difference == 0) return;
    const auto new_leading = std::min(31u, static_cast<unsigned>(std::countl_zero(difference)));
    const auto new_trailing = static_cast<unsigned>(std::countr_zero(difference));
    constexpr unsigned kWindowBits = 11;
    const bool fits = new_leading >= leading && new_trailing >= trailing;
    const bool moves = !fits || new_leading + new_trailing > leading + trailing + kWindowBits;
    out.Write(moves, 1);
    if (moves) {
      leading = new_leading;
      trailing = new_trailing;
      out.Write(leading | (63 - leading - trailing) << 5, kWindowBits);
    }
    out.Write(difference >> trailing, 64 - leading - trailing);
  }
  double Read(BitReader& in) {
    if (in.Read(1) == 1) {
      if (in.Read(1) == 1) {
        leading = static_cast<unsigned>(in.Read(5));
        trailing = 63 - leading - std::min(63 - leading, static_cast<unsigned>(in.Read(6)));
      }
      last ^= in.Read(64 - leading - trailing) << trailing;
    }
    return std::bit_cast<double>(last);
  }

  uint64_t last = 0;
  unsigned leading = 32, trailing = 32;
};

}  // namespace tessera::time_series
