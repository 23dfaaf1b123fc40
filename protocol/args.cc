#include "protocol/args.h"

#include <fmt/format.h>

#include <cstring>

#include "protocol/number.h"

namespace tessera::protocol {
namespace {

// Small letters for all bytes of a word at once. Neither sum reaches the next byte; their highest bits differ for a
// letter.
template <typename Word>
constexpr Word Lower(Word word) {
  constexpr Word kEach = static_cast<Word>(~Word{0}) / 0xff, kHighest = kEach * 0x80;
  const Word low = word & ~kHighest;
  const Word from_a = low + kEach * (0x80 - 'A'), past_z = low + kEach * (0x7f - 'Z');
  return word | ((from_a ^ past_z) & ~word & kHighest) >> 2;
}

template <typename Word>
Word Load(std::string_view text, size_t at) {
  Word word;
  std::memcpy(&word, text.data() + at, sizeof word);
  return word;
}

}  // namespace

uint64_t LowerEnds(std::string_view word) {
  const size_t size = word.size();
  if (size >= 4) return Lower(Load<uint32_t>(word, 0) | uint64_t{Load<uint32_t>(word, size - 4)} << 32);
  if (size == 0) return 0;
  return Lower(uint64_t{Load<uint8_t>(word, 0)} | uint64_t{Load<uint8_t>(word, size / 2)} << 8 |
               uint64_t{Load<uint8_t>(word, size - 1)} << 16);
}

bool EqualsIgnoreCase(std::string_view a, std::string_view b) {
  constexpr size_t kWord = sizeof(uint64_t);
  if (a.size() != b.size()) return false;
  if (a.size() < kWord) return LowerEnds(a) == LowerEnds(b);
  const auto same = [&](size_t at) { return Lower(Load<uint64_t>(a, at)) == Lower(Load<uint64_t>(b, at)); };
  const size_t last = a.size() - kWord;  // may overlap the word before
  for (size_t at = 0; at < last; at += kWord)
    if (!same(at)) return false;
  return same(last);
}

int64_t ArgReader::NextIn(int64_t min, int64_t max, std::string_view error) {
  const std::string_view text = Next();
  if (!ok()) return 0;
  const auto value = ParseInt64(text);
  if (!value) {
    Fail(error.empty() ? kNotAnInteger : error);
    return 0;
  }
  if (*value < min || *value > max) {
    Fail(error.empty() ? kOutOfRange : error);
    return 0;
  }
  return *value;
}

uint64_t ArgReader::NextUint64(std::string_view error) {
  const std::string_view text = Next();
  if (!ok()) return 0;
  const auto value = ParseUint64(text);
  if (!value) Fail(error);
  return value.value_or(0);
}

int64_t ArgReader::NextIntBetween(int64_t min, int64_t max, std::string_view error) {
  const std::string_view text = Next();
  if (!ok()) return 0;
  const auto value = ParseInt64(text);
  if (!value) {
    Fail(error.empty() ? kNotAnInteger : error);
    return 0;
  }
  if (*value < min || *value > max) {
    Fail(error.empty() ? fmt::format("ERR value is out of range, value must between {} and {}", min, max)
                       : std::string(error));
    return 0;
  }
  return *value;
}

double ArgReader::NextDouble(std::string_view error) {
  const std::string_view text = Next();
  if (!ok()) return 0;
  const auto value = ParseDouble(text);
  if (!value) Fail(error);
  return value.value_or(0);
}

}  // namespace tessera::protocol
