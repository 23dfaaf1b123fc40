// Commands as a client sends them, and as the AOF and the replication stream hold them: RESP arrays of bulk strings.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

#include "protocol/number.h"

namespace tessera::protocol {

void AppendCommand(std::span<const std::string_view> words, std::string* out);
// What it would append.
inline uint64_t RequestBytes(std::span<const std::string_view> words) {
  const auto line = [](uint64_t number) {
    uint64_t bytes = 4;
    for (; number >= 10; number /= 10) ++bytes;
    return bytes;
  };
  uint64_t bytes = line(words.size());
  for (const std::string_view word : words) bytes += line(word.size()) + word.size() + 2;
  return bytes;
}
inline void AppendCommand(std::initializer_list<std::string_view> words, std::string* out) {
  AppendCommand(std::span(words.begin(), words.size()), out);
}
inline std::string EncodeCommand(std::span<const std::string_view> words) {
  std::string out;
  out.reserve(RequestBytes(words));
  AppendCommand(words, &out);
  return out;
}
inline std::string EncodeCommand(std::initializer_list<std::string_view> words) {
  return EncodeCommand(std::span(words.begin(), words.size()));
}

// For commands written piece by piece: '*' with the number of words, then each word; a word is '$' with its size, its
// bytes and a line end.
inline void AppendNumberLine(char mark, uint64_t number, std::string* out) {
  char line[1 + kMaxIntegerChars + 2];
  line[0] = mark;
  char* end = line + 1 + WriteUint64(number, line + 1);
  *end++ = '\r';
  *end++ = '\n';
  out->append(line, end);
}
inline void AppendWord(std::string_view word, std::string* out) {
  AppendNumberLine('$', word.size(), out);
  out->append(word).append("\r\n");
}

}  // namespace tessera::protocol
