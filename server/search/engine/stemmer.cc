// Stem() of text.h.
#include <libstemmer.h>

#include <algorithm>
#include <map>
#include <memory>
#include <vector>

#include "server/search/engine/hashing.h"
#include "server/search/engine/text.h"

namespace tessera::search {
namespace {

// A Chinese text may contain English words. Snowball has no stemmer for Malay, so Redis uses the nearest.
const char* SnowballNameOf(const std::string& language) {
  if (language == kChinese) return "english";
  return language == "malay" ? "indonesian" : language.c_str();
}

// Stemming a word takes longer than all other steps of indexing it, so recent stems are cached.
class Stemmer {
 public:
  explicit Stemmer(const std::string& language)
      : snowball_(sb_stemmer_new(SnowballNameOf(language), "UTF_8"), sb_stemmer_delete) {}

  std::string_view Stem(std::string_view word) {
    if (misses_ > 4 * cache_.size() && cache_.size() < kEntriesMax) cache_.assign(2 * cache_.size(), {});
    Entry& entry = cache_[TableHash(word) & (cache_.size() - 1)];
    if (word == std::string_view(entry.bytes, entry.word_size)) return {entry.bytes + word.size(), entry.stem_size};
    ++misses_;
    const std::string_view stem = Compute(word);
    if (word.size() + stem.size() <= sizeof entry.bytes) {
      entry.word_size = static_cast<uint8_t>(word.copy(entry.bytes, word.size()));
      entry.stem_size = static_cast<uint8_t>(stem.copy(entry.bytes + word.size(), stem.size()));
    }
    return stem;
  }

 private:
  static constexpr size_t kEntriesMax = 1 << 15;
  struct Entry {
    uint8_t word_size = 0, stem_size = 0;
    char bytes[30] = {};
  };

  std::string_view Compute(std::string_view word) const {
    if (snowball_ == nullptr) return word;
    const sb_symbol* stem = sb_stemmer_stem(snowball_.get(), reinterpret_cast<const sb_symbol*>(word.data()),
                                            static_cast<int>(word.size()));
    if (stem == nullptr) return word;
    return {reinterpret_cast<const char*>(stem), static_cast<size_t>(sb_stemmer_length(snowball_.get()))};
  }

  std::unique_ptr<sb_stemmer, void (*)(sb_stemmer*)> snowball_;
  std::vector<Entry> cache_ = std::vector<Entry>(64);
  size_t misses_ = 0;
};

}  // namespace

std::string_view Stem(std::string_view word, const std::string& language) {
  constexpr size_t kWordBytesMax = 256;
  // Snowball's stemmers are not thread-safe.
  thread_local std::map<std::string, Stemmer> stemmers;
  if (word.empty() || word.size() > kWordBytesMax) return word;
  if (const auto found = stemmers.find(language); found != stemmers.end()) return found->second.Stem(word);
  return IsKnownLanguage(language) ? stemmers.try_emplace(language, language).first->second.Stem(word) : word;
}

}  // namespace tessera::search
