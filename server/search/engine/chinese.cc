#include "server/search/engine/chinese.h"

#include <algorithm>
#include <array>
#include <tuple>

#include "protocol/number.h"
#include "server/search/engine/text.h"

namespace tessera::search {

// From chinese_tables.sh. The first has a character for each from U+4E00 on. The second has sorted lines between line
// breaks, each a WORD or an IDEOGRAPH/FREQUENCY.
extern const std::u32string_view kSimplifiedIdeographs;
extern const std::string_view kChineseWords;

namespace {

constexpr size_t kIdeographsPerWordMax = 5, kWordsPerChunk = 3;

char32_t Simplified(char32_t c) {
  if ((c >= U'０' && c <= U'９') || (c >= U'ａ' && c <= U'ｚ')) return c - U'０' + '0';
  const char32_t place = c - 0x4e00;
  return place < kSimplifiedIdeographs.size() ? kSimplifiedIdeographs[place] : c;
}

// The first line of the dictionary that is not less than `text`.
std::string_view FirstChineseEntryFrom(std::string_view text) {
  std::string_view found;
  for (size_t low = 1, high = kChineseWords.size(); low < high;) {
    const size_t begin = kChineseWords.rfind('\n', (low + high) / 2 - 1) + 1, end = kChineseWords.find('\n', begin);
    if (const std::string_view line = kChineseWords.substr(begin, end - begin); line < text) {
      low = end + 1;
    } else {
      high = begin;
      found = line;
    }
  }
  return found;
}

// The ideographs at the start of a text, as far as they can affect its first word.
class IdeographRun {
 public:
  explicit IdeographRun(std::string_view text) {
    for (char32_t c = 0; size_ < kSizeMax; ++size_) {
      const size_t bytes = FirstCodePoint(text.substr(text_offsets_[size_]), c);
      if (bytes == 0 || !IsIdeograph(c)) break;
      AppendCodePoint(Simplified(c), simplified_);
      text_offsets_[size_ + 1] = text_offsets_[size_] + bytes;
      offsets_[size_ + 1] = simplified_.size();
    }
  }

  size_t size() const { return size_; }
  std::string_view Part(size_t first, size_t length) const {
    return std::string_view(simplified_).substr(offsets_[first], offsets_[first + length] - offsets_[first]);
  }

  // Every ideograph is a word by itself.
  bool IsWord(size_t first, size_t length) {
    if (word_lengths_[first] == 0) {
      word_lengths_[first] = 1 << 1;
      for (size_t n = 2; n <= kIdeographsPerWordMax && first + n <= size_; ++n) {
        const std::string_view entry = FirstChineseEntryFrom(Part(first, n));
        if (!entry.starts_with(Part(first, n))) break;
        if (entry == Part(first, n)) word_lengths_[first] |= 1U << n;
      }
    }
    return (word_lengths_[first] >> length & 1) != 0;
  }

  size_t FirstWordBytes() {
    Extend({});
    return text_offsets_[best_.lengths[0]];
  }

 private:
  static constexpr size_t kSizeMax = kWordsPerChunk * kIdeographsPerWordMax;

  // One way to read the next three words.
  struct Chunk {
    std::array<size_t, kWordsPerChunk> lengths = {};
    size_t words = 0, ideographs = 0, squares = 0;
  };

  void Extend(const Chunk& chunk) {
    if (chunk.words == kWordsPerChunk || chunk.ideographs == size_) {
      if (IsBetter(chunk, best_)) best_ = chunk;
      return;
    }
    for (size_t length = kIdeographsPerWordMax; length > 0; --length) {
      if (!IsWord(chunk.ideographs, length)) continue;
      Chunk longer = {chunk.lengths, chunk.words + 1, chunk.ideographs + length, chunk.squares + length * length};
      longer.lengths[chunk.words] = length;
      Extend(longer);
    }
  }

  // The longest chunk wins, then that with the fewest words, the most even lengths, and the most frequent single
  // ideographs.
  bool IsBetter(const Chunk& a, const Chunk& b) const {
    const auto order = std::tie(a.ideographs, b.words, b.squares) <=> std::tie(b.ideographs, a.words, a.squares);
    return order != 0 ? order > 0 : FrequencyOfSingles(a) > FrequencyOfSingles(b);
  }

  double FrequencyOfSingles(const Chunk& chunk) const {
    double product = 1;
    for (size_t i = 0, first = 0; i < chunk.words; first += chunk.lengths[i++]) {
      if (chunk.lengths[i] != 1) continue;
      const std::string start = std::string(Part(first, 1)) + '/';
      if (const std::string_view entry = FirstChineseEntryFrom(start); entry.starts_with(start))
        product *= 1 + protocol::ParseDouble(entry.substr(start.size())).value_or(0);
    }
    return product;
  }

  size_t size_ = 0;
  std::string simplified_;
  std::array<size_t, kSizeMax + 1> offsets_ = {}, text_offsets_ = {};
  std::array<unsigned, kSizeMax> word_lengths_ = {};  // a bit for each; 0 until they are looked up
  Chunk best_;
};

}  // namespace

std::string SimplifyChinese(std::string_view text) {
  std::string simplified;
  while (!text.empty()) {
    char32_t c = 0;
    const size_t bytes = FirstCodePoint(text, c);
    bytes == 0 ? simplified.push_back(text[0]) : AppendCodePoint(Simplified(c), simplified);
    text.remove_prefix(std::max<size_t>(bytes, 1));
  }
  return simplified;
}

size_t FirstChineseWordBytes(std::string_view text) { return IdeographRun(text).FirstWordBytes(); }

std::vector<std::string> PartsOfChineseWord(std::string_view word) {
  std::vector<std::string> parts;
  IdeographRun run(word);
  for (size_t first = 0; first < run.size(); ++first)
    for (size_t length = 1; length < run.size() && first + length <= run.size(); ++length)
      if (length == 1 || run.IsWord(first, length)) parts.emplace_back(run.Part(first, length));
  return parts;
}

}  // namespace tessera::search
