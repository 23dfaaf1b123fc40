#include "server/scripting/lua/long_brackets.h"

#include <algorithm>
#include <cstddef>

namespace tessera::scripting {
namespace {

constexpr size_t kNone = std::string_view::npos;

// Returns the number of `=` in the opening long bracket at the start of `code`, or kNone.
size_t OpeningLevel(std::string_view code) {
  if (!code.starts_with('[')) return kNone;
  const size_t end = code.find_first_not_of('=', 1);
  return end != kNone && code[end] == '[' ? end - 1 : kNone;
}

size_t QuotedLength(std::string_view code) {
  size_t at = 1;
  while (at < code.size() && code[at] != code[0]) at += code[at] == '\\' ? 2 : 1;
  return at + 1;
}

// Appends the long string at the start of `code` and returns its length.
size_t AppendLongString(std::string_view code, size_t level, std::string& out) {
  const size_t bracket = level + 2;
  const size_t end = std::min(code.find(']' + std::string(level, '=') + ']', bracket), code.size());
  const std::string_view contents = code.substr(bracket, end - bracket);
  if (level > 0 || contents.find("[[") == kNone) {
    out += code.substr(0, end + bracket);
  } else {
    // No closing bracket inside the contents can have this many.
    const std::string equals(static_cast<size_t>(std::ranges::count(contents, '=')) + 1, '=');
    out.append("[").append(equals).append("[").append(contents);
    if (end < code.size()) out.append("]").append(equals).append("]");
  }
  return end + bracket;
}

}  // namespace

std::string WithoutNestedBrackets(std::string_view code) {
  std::string out;
  while (!code.empty()) {
    size_t length = 1;
    if (const size_t level = OpeningLevel(code); level != kNone) {
      length = AppendLongString(code, level, out);
    } else {
      if (code.starts_with("--")) length = OpeningLevel(code.substr(2)) != kNone ? 2 : code.find_first_of("\r\n");
      if (code[0] == '"' || code[0] == '\'') length = QuotedLength(code);
      out += code.substr(0, length);
    }
    code.remove_prefix(std::min(length, code.size()));
  }
  return out;
}

std::string WithOriginalBrackets(std::string_view error, std::string_view code) {
  const size_t near = error.find("near '[=");
  if (near == kNone) return std::string(error);
  const size_t begin = error.find('[', near);
  const std::string_view token = error.substr(begin, error.size() - begin - 1);
  const size_t level = OpeningLevel(token);
  if (level == kNone || token.size() < 2 * (level + 2)) return std::string(error);
  std::string original = "[[";
  original.append(token.substr(level + 2, token.size() - 2 * (level + 2))).append("]]");
  return code.find(original) == kNone ? std::string(error) : std::string(error.substr(0, begin)) + original + "'";
}

}  // namespace tessera::scripting
