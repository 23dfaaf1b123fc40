#include "server/types/json/syntax_check.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdlib>

#include "server/base/unicode.h"
#include "server/types/json/text.h"

namespace tessera::json {
namespace {

class SyntaxChecker {
 public:
  SyntaxChecker(std::string_view text, size_t depth_max) : text_(text), depth_max_(depth_max) {}

  SyntaxCheck Run() {
    if (!IsUtf8(text_)) return {.error = "Couldn't parse as UTF-8 string"};
    if (CheckValue(0) && (SkipSpace() ? Fail("trailing characters") : true)) result_.text += text_.substr(copied_);
    return std::move(result_);
  }

 private:
  bool AtEnd() const { return at_ == text_.size(); }
  bool Take(std::string_view bytes) {
    const bool found = !AtEnd() && bytes.find(text_[at_]) != std::string_view::npos;
    at_ += found;
    return found;
  }
  bool TakeDigits() {
    const size_t begin = at_;
    while (!AtEnd() && text_[at_] >= '0' && text_[at_] <= '9') ++at_;
    return at_ > begin;
  }
  // Returns whether more text follows.
  bool SkipSpace() {
    at_ = std::min(text_.find_first_not_of(" \t\n\r", at_), text_.size());
    return !AtEnd();
  }

  // Reports the next byte, or the end of the text within `what`.
  bool Fail(std::string_view message, std::string_view what = "a value") {
    return AtEnd() ? FailBefore(at_, "EOF while parsing " + std::string(what)) : FailBefore(at_ + 1, message);
  }
  bool FailBefore(size_t end, std::string_view message) {
    const std::string_view read = text_.substr(0, end);
    result_.error = std::string(message) + " at line " + std::to_string(1 + std::ranges::count(read, '\n')) +
                    " column " + std::to_string(end - (read.rfind('\n') + 1));
    return false;
  }

  bool CheckValue(size_t depth) {
    if (!SkipSpace()) return Fail("");
    const char first = text_[at_];
    if (first == '[' || first == '{')
      return depth == depth_max_ ? Fail("recursion limit exceeded") : CheckMembers(first == '{', depth + 1);
    if (first == '"') return CheckString();
    if (first == '-' || (first >= '0' && first <= '9')) return CheckNumber();
    for (const std::string_view word : {"null", "true", "false"})
      if (first == word[0])
        return std::ranges::all_of(word, [&](char letter) { return Take({&letter, 1}); }) || Fail("expected ident");
    return Fail("expected value");
  }

  bool CheckMembers(bool is_object, size_t depth) {
    const std::string_view close = is_object ? "}" : "]", what = is_object ? "an object" : "a list";
    ++at_;
    if (!SkipSpace()) return Fail("", what);
    if (Take(close)) return true;
    for (;;) {
      if (is_object) {
        if (text_[at_] != '"') return Fail("key must be a string");
        if (!CheckString()) return false;
        if (!SkipSpace() || !Take(":")) return Fail("expected `:`", what);
      }
      if (!CheckValue(depth)) return false;
      if (SkipSpace() && Take(close)) return true;
      if (!Take(",")) return Fail(is_object ? "expected `,` or `}`" : "expected `,` or `]`", what);
      if (!SkipSpace() || text_[at_] == close[0]) return Fail("trailing comma");
    }
  }

  bool TakeCodeUnit(unsigned& unit) {
    for (int i = 0; i < 4; ++i)
      if (!Take("0123456789abcdefABCDEF")) return Fail("invalid escape", "a string");
    std::from_chars(&text_[at_ - 4], text_.data() + at_, unit, 16);
    return true;
  }

  bool CheckString() {
    for (++at_; !Take("\"");) {
      if (AtEnd() || static_cast<unsigned char>(text_[at_]) < ' ')
        return Fail("control character (\\u0000-\\u001F) found while parsing a string", "a string");
      if (text_[at_++] != '\\' || Take("\"\\/bfnrt")) continue;
      if (!Take("u")) return Fail("invalid escape", "a string");
      unsigned unit = 0, second = 0;
      if (!TakeCodeUnit(unit)) return false;
      if (!IsSurrogate(unit)) continue;
      if (IsHighSurrogate(unit)) {
        if (!Take("\\") || !Take("u")) return Fail("unexpected end of hex escape", "a string");
        if (!TakeCodeUnit(second)) return false;
      }
      if (!IsLowSurrogate(second)) return FailBefore(at_, "lone leading surrogate in hex escape");
    }
    return true;
  }

  bool CheckNumber() {
    const size_t begin = at_;
    const bool negative = Take("-");
    if (Take("0") ? !AtEnd() && text_[at_] >= '0' && text_[at_] <= '9' : !TakeDigits()) return Fail("invalid number");
    const size_t integer_end = at_;
    if (Take(".") && !TakeDigits()) return Fail("invalid number");
    if (Take("eE")) {
      Take("+-");
      if (!TakeDigits()) return Fail("invalid number");
    }
    const std::string number(text_.substr(begin, at_ - begin));
    if (std::isinf(std::strtod(number.c_str(), nullptr))) return FailBefore(at_, "number out of range");
    uint64_t magnitude = 0;
    const bool fits = std::from_chars(&text_[begin + negative], text_.data() + at_, magnitude).ec == std::errc();
    if (at_ == integer_end && (!fits || (negative && (magnitude == 0 || magnitude > uint64_t{1} << 63)))) {
      result_.text.append(text_.substr(copied_, at_ - copied_)).append(".0");
      copied_ = at_;
    }
    return true;
  }

  const std::string_view text_;
  const size_t depth_max_;
  size_t at_ = 0, copied_ = 0;
  SyntaxCheck result_;
};

}  // namespace

SyntaxCheck CheckSyntax(std::string_view text, size_t depth_max) { return SyntaxChecker(text, depth_max).Run(); }

}  // namespace tessera::json
