#include "protocol/request_writer.h"

#include <algorithm>
#include <charconv>

namespace tessera::protocol {

[[gnu::flatten]] void AppendCommand(std::span<const std::string_view> words, std::string* out) {
  const size_t begin = out->size(), bytes = RequestBytes(words);
  // Filling the string with zeros first pays only for a short command.
  constexpr size_t kShortBytes = 1024;
  if (bytes > kShortBytes) {
    out->reserve(begin + bytes);
    AppendNumberLine('*', words.size(), out);
    for (const std::string_view word : words) AppendWord(word, out);
    return;
  }
  out->resize(begin + bytes);
  char* next = out->data() + begin;
  char* const end = next + bytes;
  const auto end_line = [&next](char* at) { next = std::copy_n("\r\n", 2, at); };
  *next = '*';
  end_line(std::to_chars(next + 1, end, words.size()).ptr);
  for (const std::string_view word : words) {
    *next = '$';
    end_line(std::to_chars(next + 1, end, word.size()).ptr);
    end_line(std::copy(word.begin(), word.end(), next));
  }
}

}  // namespace tessera::protocol
