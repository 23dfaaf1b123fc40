// cjson.decode. Tables grow one element at a time, as in Redis: their history determines the order of pairs().
#include <strings.h>

#include <charconv>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <string_view>

#include "server/base/unicode.h"
#include "server/scripting/lua/json.h"
#include "server/scripting/lua/scratch_buffer.h"

namespace tessera::scripting {
namespace {

// Error messages show the names.
enum class Token : uint8_t {
  kObjectBegin,
  kObjectEnd,
  kArrayBegin,
  kArrayEnd,
  kColon,
  kComma,
  kString,
  kNumber,
  kBoolean,
  kNull,
  kEnd,
  kError,
};
constexpr const char* kTokenNames[] = {"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_COLON", "T_COMMA",
                                       "T_STRING",    "T_NUMBER",  "T_BOOLEAN",   "T_NULL",    "T_END"};

constexpr bool IsDigit(char c) { return c >= '0' && c <= '9'; }

// Whether the text begins like a number that strtod accepts and JSON does not: +1, 01, 0x1, inf or nan.
bool IsInvalidNumber(const char* text) {
  if (*text == '+') return true;
  if (*text == '-') ++text;
  if (*text == '0') return text[1] == 'x' || text[1] == 'X' || IsDigit(text[1]);
  return !IsDigit(*text) && (strncasecmp(text, "inf", 3) == 0 || strncasecmp(text, "nan", 3) == 0);
}

class Decoder {
 public:
  Decoder(lua_State* lua, const JsonSettings& settings, std::string_view text)
      : lua_(lua), settings_(settings), begin_(text.data()), end_(begin_ + text.size()), at_(begin_), pacer_(lua) {}

  void Decode() {
    ReadValue(Next(), 0);
    Expect(Next(), Token::kEnd, "the end");
  }

 private:
  // ---- values

  void Expect(Token found, Token wanted, const char* description) {
    if (found != wanted) Fail(found, description);
  }

  void Fail(Token found, const char* expected) {
    luaL_error(lua_, "Expected %s but found %s at character %d", expected,
               found == Token::kError ? error_ : kTokenNames[static_cast<size_t>(found)],
               static_cast<int>(token_begin_ - begin_) + 1);
  }

  // Leaves the value that begins with `token` on the stack.
  void ReadValue(Token token, int depth) {
    pacer_.Step();
    if (token >= Token::kString && token <= Token::kNull) return;
    if (token != Token::kObjectBegin && token != Token::kArrayBegin) return Fail(token, "value");
    if (++depth > settings_.decode_max_depth || lua_checkstack(lua_, token == Token::kObjectBegin ? 3 : 2) == 0 ||
        Interpreter::Of(lua_).IsStackFull())
      luaL_error(lua_, "Found too many nested data structures (%d) at character %d", depth,
                 static_cast<int>(at_ - begin_));
    lua_newtable(lua_);
    token == Token::kObjectBegin ? ReadMembers(depth) : ReadElements(depth);
  }

  void ReadMembers(int depth) {
    Token token = Next();
    if (token == Token::kObjectEnd) return;
    for (;; token = Next()) {
      Expect(token, Token::kString, "object key string");
      Expect(Next(), Token::kColon, "colon");
      ReadValue(Next(), depth);
      lua_rawset(lua_, -3);
      token = Next();
      if (token == Token::kObjectEnd) return;
      Expect(token, Token::kComma, "comma or object end");
    }
  }

  void ReadElements(int depth) {
    Token token = Next();
    if (token == Token::kArrayEnd) return;
    for (int i = 1;; ++i, token = Next()) {
      ReadValue(token, depth);
      lua_rawseti(lua_, -2, i);
      token = Next();
      if (token == Token::kArrayEnd) return;
      Expect(token, Token::kComma, "comma or array end");
    }
  }

  // ---- tokens

  // Reads a token. Pushes its value if it is a string, a number, a boolean or null.
  Token Next() {
    while (*at_ == ' ' || *at_ == '\t' || *at_ == '\n' || *at_ == '\r') ++at_;
    token_begin_ = at_;
    switch (*at_) {
      case '\0':
        return Token::kEnd;
      case '{':
        return Take(Token::kObjectBegin);
      case '}':
        return Take(Token::kObjectEnd);
      case '[':
        return Take(Token::kArrayBegin);
      case ']':
        return Take(Token::kArrayEnd);
      case ':':
        return Take(Token::kColon);
      case ',':
        return Take(Token::kComma);
      case '"':
        return ReadString();
      default:
        return ReadNumberOrWord();
    }
  }

  Token Take(Token token) {
    ++at_;
    return token;
  }

  bool Skip(std::string_view word) {
    if (!std::string_view(at_, end_).starts_with(word)) return false;
    at_ += word.size();
    return true;
  }

  Token Error(const char* description) {
    token_begin_ = at_;
    error_ = description;
    return Token::kError;
  }

  Token ReadNumberOrWord() {
    const bool allows_invalid = settings_.decode_invalid_numbers == JsonSettings::kOn;
    if (*at_ == '-' || IsDigit(*at_))
      return allows_invalid || !IsInvalidNumber(at_) ? ReadNumber() : Error("invalid number");
    if (const bool is_true = Skip("true"); is_true || Skip("false")) {
      lua_pushboolean(lua_, is_true);
      return Token::kBoolean;
    }
    if (Skip("null")) {
      lua_pushlightuserdata(lua_, nullptr);
      return Token::kNull;
    }
    return allows_invalid && IsInvalidNumber(at_) ? ReadNumber() : Error("invalid token");
  }

  Token ReadNumber() {
    double value = 0;
    auto [end, error] = std::from_chars(at_, end_, value);
    // strtod is slower, but also reads +1, 0x1 and numbers that are out of range.
    if (error != std::errc() || *end == 'x' || *end == 'X') {
      char* stop = nullptr;
      value = std::strtod(at_, &stop);
      end = stop;
    }
    if (end == at_) return Error("invalid number");
    at_ = end;
    lua_pushnumber(lua_, value);
    return Token::kNumber;
  }

  // Reads up to the next quote, backslash or NUL.
  std::string_view ReadPlainText() {
    const char* const begin = at_;
    at_ += std::strcspn(at_, "\"\\");
    return {begin, at_};
  }

  Token ReadString() {
    ++at_;
    const std::string_view first = ReadPlainText();
    if (*at_ == '"') {
      lua_pushlstring(lua_, first.data(), first.size());
      return Take(Token::kString);
    }
    ScratchBuffer text(lua_);
    for (text.Append(first); *at_ != '"'; text.Append(ReadPlainText())) {
      if (*at_ == '\0') return Error("unexpected end of string");
      constexpr std::string_view kLetters = "\"\\/btnfr", kCharacters = "\"\\/\b\t\n\f\r";
      if (const size_t found = kLetters.find(at_[1]); found != std::string_view::npos) {
        text.Append(kCharacters[found]);
        at_ += 2;
      } else if (at_[1] != 'u') {
        return Error("invalid escape code");
      } else if (!ReadUnicodeEscape(text)) {
        return Error("invalid unicode escape code");
      }
    }
    text.Push();
    return Take(Token::kString);
  }

  // Returns the value of \uXXXX, or -1.
  int CodeUnitAt(const char* escape) const {
    uint16_t unit = 0;
    const bool is_valid = end_ - escape >= 6 && escape[0] == '\\' && escape[1] == 'u' &&
                          std::from_chars(escape + 2, escape + 6, unit, 16).ptr == escape + 6;
    return is_valid ? unit : -1;
  }

  // Converts one escape, or a surrogate pair, to UTF-8.
  bool ReadUnicodeEscape(ScratchBuffer& text) {
    int code = CodeUnitAt(at_);
    if (code < 0 || IsLowSurrogate(code)) return false;
    if (IsHighSurrogate(code)) {
      const int low = CodeUnitAt(at_ + 6);
      if (!IsLowSurrogate(low)) return false;
      code = static_cast<int>(JoinSurrogates(code, low));
      at_ += 6;
    }
    at_ += 6;
    EncodeUtf8(code, [&text](char byte) { text.Append(byte); });
    return true;
  }

  lua_State* const lua_;
  const JsonSettings& settings_;
  const char* const begin_;
  const char* const end_;
  const char* at_;
  const char* token_begin_ = nullptr;
  const char* error_ = nullptr;
  Pacer pacer_;
};

}  // namespace

void DecodeJson(lua_State* lua, const JsonSettings& settings, std::string_view text) {
  if (text.size() >= 2 && (text[0] == '\0' || text[1] == '\0'))
    luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
  Decoder(lua, settings, text).Decode();
}

}  // namespace tessera::scripting
