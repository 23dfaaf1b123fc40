// Text files as options are read from them.
#pragma once

#include <algorithm>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ascii.h"
#include "protocol/split_args.h"

namespace tessera::config {

// Takes the next line off `text`, without white space around it. Lines end with LF, CR LF or CR, as editors write them.
inline std::string_view NextLine(std::string_view& text) {
  const size_t end = text.find_first_of("\r\n");
  const std::string_view line = protocol::Trimmed(text.substr(0, end));
  const size_t after = text.find_first_not_of('\r', end);
  if (after != std::string_view::npos && text[after] == '\n') {
    text.remove_prefix(after + 1);
  } else {
    text.remove_prefix(end == std::string_view::npos ? text.size() : end + 1);
  }
  return line;
}

// What may be wrong with a line that looks right.
inline std::string_view LineHint(std::string_view line) {
  for (const std::string_view invisible : {"\u00a0", "\u200b", "\ufeff"})
    if (line.find(invisible) != std::string_view::npos)
      return ". The line has an invisible character, such as a non-breaking space: retype its spaces";
  if (line.find(" #") != std::string_view::npos) return ". A comment needs a line of its own";
  return {};
}

// True for a character that would end the line, or change its meaning, if it were written as it is.
inline bool NeedsQuotes(char c) { return static_cast<unsigned char>(c) < ' ' || c == '"' || c == '\'' || c == '\x7f'; }

// The word as a file must have it to be read back as one word. It is quoted only if necessary.
inline std::string FileWord(std::string_view word) {
  const bool plain = !word.empty() && word.find(' ') == word.npos && std::ranges::none_of(word, NeedsQuotes);
  return plain ? std::string(word) : protocol::Quoted(word);
}

inline std::string FileWords(const std::vector<std::string>& words) {
  std::string text;
  for (const std::string& word : words) text.append(text.empty() ? "" : " ").append(FileWord(word));
  return text;
}

// Some editors put it at the beginning of a file.
inline constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";

inline std::string_view WithoutByteOrderMark(std::string_view text) {
  return text.substr(text.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0);
}

// Windows PowerShell writes such files.
inline bool IsUtf16(std::string_view text) { return text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff"); }
inline constexpr std::string_view kUtf16Refusal = "The text is in UTF-16: save it as UTF-8";

// The password or secret that a file holds, without what an editor or `echo` has added.
inline std::string_view SecretIn(std::string_view text) {
  text = WithoutByteOrderMark(text);
  return text.substr(0, text.find_last_not_of("\r\n") + 1);
}

// Why the secret of this file is probably not the one that its author has typed. Empty if it looks right.
inline std::string_view SecretFlaw(std::string_view text) {
  const std::string_view secret = SecretIn(text);
  if (IsUtf16(text)) return "it is in UTF-16, and should be saved as UTF-8";
  if (secret.find_first_of("\r\n") != secret.npos) return "it has several lines, and all are part of the secret";
  return protocol::Trimmed(secret) != secret ? "it begins or ends with white space, which is part of the secret" : "";
}

// The whole file; no value with errno set if it cannot be read.
inline std::optional<std::string> ReadFile(const std::string& path) {
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "re"), std::fclose);
  if (!file) return std::nullopt;
  std::string text;
  char block[16384];
  size_t n = 0;
  while ((n = std::fread(block, 1, sizeof(block), file.get())) > 0) text.append(block, n);
  if (std::ferror(file.get()) != 0) return std::nullopt;
  return text;
}

}  // namespace tessera::config
