#include "server/scripting/lua/string_patterns.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

#include "server/scripting/lua/interpreter.h"
#include "server/scripting/lua/libraries.h"

namespace tessera::scripting {
namespace {

constexpr const char kSpecial[] = "^$*+?.([%-";
constexpr int kCapturesMax = 32;
constexpr ptrdiff_t kLongSet = 1000;  // one test against such a set takes as long as many steps
constexpr int kDepthPerStackCheck = 32;

constexpr bool IsBetween(unsigned char c, char first, char last) { return first <= c && c <= last; }
constexpr bool IsDigit(unsigned char c) { return IsBetween(c, '0', '9'); }
constexpr bool IsUpper(unsigned char c) { return IsBetween(c, 'A', 'Z'); }
constexpr unsigned char Lower(unsigned char c) { return IsUpper(c) ? c + ('a' - 'A') : c; }
constexpr bool IsLetter(unsigned char c) { return IsBetween(Lower(c), 'a', 'z'); }

// As %a, %d and so on name them; a capital means all others.
bool IsOfClass(unsigned char c, unsigned char name) {
  const auto is = [c](unsigned char letter, bool* known) {
    switch (letter) {
      case 'a':
        return IsLetter(c);
      case 'c':
        return c < ' ' || c == 0x7f;
      case 'd':
        return IsDigit(c);
      case 'l':
        return IsBetween(c, 'a', 'z');
      case 'p':
        return IsBetween(c, '!', '~') && !IsLetter(c) && !IsDigit(c);
      case 's':
        return c == ' ' || IsBetween(c, '\t', '\r');
      case 'u':
        return IsUpper(c);
      case 'w':
        return IsLetter(c) || IsDigit(c);
      case 'x':
        return IsDigit(c) || IsBetween(Lower(c), 'a', 'f');
      case 'z':
        return c == 0;
      default:
        *known = false;
        return false;
    }
  };
  bool known = true;
  const bool fits = is(Lower(name), &known);
  return known ? fits != IsUpper(name) : name == c;
}

// `set` is at its '[', `last` at its ']'.
bool IsInSet(unsigned char c, const char* set, const char* last) {
  const bool wanted = set[1] != '^';
  for (const char* p = wanted ? set + 1 : set + 2; p < last; ++p) {
    if (*p == '%') {
      if (IsOfClass(c, static_cast<unsigned char>(*++p))) return wanted;
    } else if (p[1] == '-' && p + 2 < last) {
      if (static_cast<unsigned char>(*p) <= c && c <= static_cast<unsigned char>(p[2])) return wanted;
      p += 2;
    } else if (static_cast<unsigned char>(*p) == c) {
      return wanted;
    }
  }
  return !wanted;
}

// Tries a pattern at places of a text. Owns nothing, for errors leave it behind. Both end with a NUL; so does the
// pattern at the first one within.
class Matcher {
 public:
  Matcher(lua_State* lua, std::string_view text)
      : lua_(lua), begin_(text.data()), end_(text.data() + text.size()), pacer_(lua) {}

  // Where the match ends; null if there is none.
  const char* MatchAt(const char* s, const char* pattern) {
    captures_ = 0;
    depth_ = 0;
    return Match(s, pattern);
  }

  // What was captured; of a match without captures all of it if `whole`.
  int PushCaptures(const char* begin, const char* end, bool whole) {
    const int count = captures_ == 0 && whole ? 1 : captures_;
    luaL_checkstack(lua_, count, "too many captures");
    for (int i = 0; i < count; ++i) PushCapture(i, begin, end);
    return count;
  }
  void PushCapture(int index, const char* begin, const char* end) {
    if (index >= captures_) {
      if (index != 0) luaL_error(lua_, "invalid capture index");
      lua_pushlstring(lua_, begin, static_cast<size_t>(end - begin));
      return;
    }
    const Capture& capture = capture_[static_cast<size_t>(index)];
    if (capture.length == kOpen) luaL_error(lua_, "unfinished capture");
    if (capture.length == kPlace) {
      lua_pushinteger(lua_, capture.begin - begin_ + 1);
    } else {
      lua_pushlstring(lua_, capture.begin, static_cast<size_t>(capture.length));
    }
  }

 private:
  static constexpr ptrdiff_t kOpen = -1, kPlace = -2;
  struct Capture {
    const char* begin;
    ptrdiff_t length;
  };

  const char* Match(const char* s, const char* p) {
    if (++depth_ % kDepthPerStackCheck == 0 && Interpreter::Of(lua_).IsStackFull())
      luaL_error(lua_, "pattern too complex");
    const char* const end = MatchItems(s, p);
    --depth_;
    return end;
  }

  const char* MatchItems(const char* s, const char* p) {
    while (true) {
      pacer_.Step();
      switch (*p) {
        case '\0':
          return s;
        case '(':
          return p[1] == ')' ? MatchCapture(s, p + 2, kPlace) : MatchCapture(s, p + 1, kOpen);
        case ')':
          return MatchEndOfCapture(s, p + 1);
        case '$':
          if (p[1] == '\0') return s == end_ ? s : nullptr;
          break;
        case '%':
          if (p[1] == 'b') {
            s = SkipBalanced(s, p + 2);
            p += 4;
          } else if (p[1] == 'f') {
            p += 2;
            if (*p != '[') luaL_error(lua_, "missing '[' after '%%f' in pattern");
            const char* const next = EndOfItem(p);
            if (!IsFrontier(s, p, next - 1)) return nullptr;
            p = next;
          } else if (IsDigit(static_cast<unsigned char>(p[1]))) {
            s = SkipCaptured(s, p[1] - '1');
            p += 2;
          } else {
            break;
          }
          if (s == nullptr) return nullptr;
          continue;
        default:
          break;
      }
      const char* const next = EndOfItem(p);
      switch (*next) {
        case '?':
          if (Fits(s, p, next))
            if (const char* const end = Match(s + 1, next + 1)) return end;
          p = next + 1;
          continue;
        case '*':
          return MatchMost(s, p, next);
        case '+':
          return Fits(s, p, next) ? MatchMost(s + 1, p, next) : nullptr;
        case '-':
          return MatchLeast(s, p, next);
        default:
          if (!Fits(s, p, next)) return nullptr;
          ++s;
          p = next;
      }
    }
  }

  // Behind one character, class or set.
  const char* EndOfItem(const char* p) {
    const char first = *p++;
    if (first == '%') {
      if (*p == '\0') luaL_error(lua_, "malformed pattern (ends with '%%')");
      return p + 1;
    }
    if (first != '[') return p;
    if (*p == '^') ++p;
    do {  // what comes first may be a ']'
      if (*p == '\0') luaL_error(lua_, "malformed pattern (missing ']')");
      if (*p++ == '%' && *p != '\0') ++p;
      pacer_.Step();
    } while (*p != ']');
    return p + 1;
  }

  bool Fits(const char* s, const char* item, const char* next) {
    if (s >= end_) return false;
    const auto c = static_cast<unsigned char>(*s);
    switch (*item) {
      case '.':
        return true;
      case '%':
        return IsOfClass(c, static_cast<unsigned char>(item[1]));
      case '[':
        if (next - item > kLongSet) Interpreter::Of(lua_).Look(lua_);
        return IsInSet(c, item, next - 1);
      default:
        return static_cast<unsigned char>(*item) == c;
    }
  }

  const char* MatchMost(const char* s, const char* item, const char* next) {
    const char* last = s;
    for (; Fits(last, item, next); ++last) pacer_.Step();
    for (; last >= s; --last)
      if (const char* const end = Match(last, next + 1)) return end;
    return nullptr;
  }

  const char* MatchLeast(const char* s, const char* item, const char* next) {
    for (;; ++s) {
      if (const char* const end = Match(s, next + 1)) return end;
      if (!Fits(s, item, next)) return nullptr;
    }
  }

  const char* MatchCapture(const char* s, const char* p, ptrdiff_t length) {
    if (captures_ >= kCapturesMax) luaL_error(lua_, "too many captures");
    capture_[static_cast<size_t>(captures_++)] = {s, length};
    const char* const end = Match(s, p);
    if (end == nullptr) --captures_;
    return end;
  }

  const char* MatchEndOfCapture(const char* s, const char* p) {
    int open = captures_ - 1;
    while (open >= 0 && capture_[static_cast<size_t>(open)].length != kOpen) --open;
    if (open < 0) luaL_error(lua_, "invalid pattern capture");
    Capture& capture = capture_[static_cast<size_t>(open)];
    capture.length = s - capture.begin;
    const char* const end = Match(s, p);
    if (end == nullptr) capture.length = kOpen;
    return end;
  }

  // The same text again.
  const char* SkipCaptured(const char* s, int index) {
    if (index < 0 || index >= captures_ || capture_[static_cast<size_t>(index)].length == kOpen)
      luaL_error(lua_, "invalid capture index");
    const Capture& capture = capture_[static_cast<size_t>(index)];
    const auto length = static_cast<size_t>(capture.length);
    if (capture.length == kPlace || static_cast<size_t>(end_ - s) < length) return nullptr;
    return std::memcmp(capture.begin, s, length) == 0 ? s + length : nullptr;
  }

  const char* SkipBalanced(const char* s, const char* pair) {
    if (pair[0] == '\0' || pair[1] == '\0') luaL_error(lua_, "unbalanced pattern");
    if (s >= end_ || *s != pair[0]) return nullptr;
    for (int depth = 1; ++s < end_; pacer_.Step()) {
      if (*s == pair[1]) {
        if (--depth == 0) return s + 1;
      } else if (*s == pair[0]) {
        ++depth;
      }
    }
    return nullptr;
  }

  bool IsFrontier(const char* s, const char* set, const char* last) const {
    const char before = s == begin_ ? '\0' : s[-1];
    return !IsInSet(static_cast<unsigned char>(before), set, last) &&
           IsInSet(static_cast<unsigned char>(*s), set, last);
  }

  lua_State* const lua_;
  const char* const begin_;
  const char* const end_;
  Pacer pacer_;
  int depth_ = 0, captures_ = 0;
  std::array<Capture, kCapturesMax> capture_;
};

enum class Wanted : uint8_t { kPlace, kText };

int Search(lua_State* lua, Wanted wanted) {
  const std::string_view text = CheckText(lua, 1), pattern = CheckText(lua, 2);
  ptrdiff_t first = luaL_optinteger(lua, 3, 1);
  const auto length = static_cast<ptrdiff_t>(text.size());
  if (first < 0) first += length + 1;
  first = std::clamp<ptrdiff_t>(first - 1, 0, length);
  const char* p = pattern.data();
  if (wanted == Wanted::kPlace && (lua_toboolean(lua, 4) != 0 || std::strpbrk(p, kSpecial) == nullptr)) {
    const void* const found = memmem(text.data() + first, text.size() - static_cast<size_t>(first), p, pattern.size());
    if (found == nullptr) {
      lua_pushnil(lua);
      return 1;
    }
    const ptrdiff_t before = static_cast<const char*>(found) - text.data();
    lua_pushinteger(lua, before + 1);
    lua_pushinteger(lua, before + static_cast<ptrdiff_t>(pattern.size()));
    return 2;
  }
  const bool anchored = *p == '^';
  if (anchored) ++p;
  Matcher matcher(lua, text);
  const char* const last = text.data() + length;
  for (const char* s = text.data() + first; s <= last; ++s) {
    if (const char* const end = matcher.MatchAt(s, p)) {
      if (wanted == Wanted::kText) return matcher.PushCaptures(s, end, true);
      lua_pushinteger(lua, s - text.data() + 1);
      lua_pushinteger(lua, end - text.data());
      return 2 + matcher.PushCaptures(s, end, false);
    }
    if (anchored) break;
  }
  lua_pushnil(lua);
  return 1;
}

int Find(lua_State* lua) { return Search(lua, Wanted::kPlace); }
int Match(lua_State* lua) { return Search(lua, Wanted::kText); }

// Upvalues: the text, the pattern, and how many bytes were searched.
int NextMatch(lua_State* lua) {
  size_t length = 0;
  const char* const text = lua_tolstring(lua, lua_upvalueindex(1), &length);
  const char* const pattern = lua_tostring(lua, lua_upvalueindex(2));
  Matcher matcher(lua, {text, length});
  const char* const last = text + length;
  for (const char* s = text + lua_tointeger(lua, lua_upvalueindex(3)); s <= last; ++s) {
    const char* const end = matcher.MatchAt(s, pattern);
    if (end == nullptr) continue;
    lua_pushinteger(lua, end - text + (end == s ? 1 : 0));
    lua_replace(lua, lua_upvalueindex(3));
    return matcher.PushCaptures(s, end, true);
  }
  return 0;
}

int MatchAll(lua_State* lua) {
  CheckText(lua, 1);
  CheckText(lua, 2);
  lua_settop(lua, 2);
  lua_pushinteger(lua, 0);
  lua_pushcclosure(lua, NextMatch, 3);
  return 1;
}

// Adds what takes the place of a match.
void AddReplacement(lua_State* lua, luaL_Buffer* result, Matcher& matcher, const char* begin, const char* end) {
  constexpr int kReplacement = 3;
  switch (lua_type(lua, kReplacement)) {
    case LUA_TTABLE:
      matcher.PushCapture(0, begin, end);
      lua_gettable(lua, kReplacement);
      break;
    case LUA_TFUNCTION:
      lua_pushvalue(lua, kReplacement);
      lua_call(lua, matcher.PushCaptures(begin, end, true), 1);
      break;
    default: {
      const std::string_view text = CheckText(lua, kReplacement);
      for (size_t i = 0; i < text.size(); ++i) {
        if (text[i] != '%') {
          luaL_addchar(result, text[i]);
          continue;
        }
        const char c = text.data()[++i];  // maybe the NUL behind it
        if (!IsDigit(static_cast<unsigned char>(c))) {
          luaL_addchar(result, c);
        } else if (c == '0') {
          luaL_addlstring(result, begin, static_cast<size_t>(end - begin));
        } else {
          matcher.PushCapture(c - '1', begin, end);
          luaL_addvalue(result);
        }
      }
      return;
    }
  }
  if (lua_toboolean(lua, -1) == 0) {
    lua_pop(lua, 1);
    lua_pushlstring(lua, begin, static_cast<size_t>(end - begin));  // stays as it was
  } else if (lua_isstring(lua, -1) == 0) {
    luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
  }
  luaL_addvalue(result);
}

int Replace(lua_State* lua) {
  Interpreter::Of(lua).CheckStack(lua);
  const std::string_view text = CheckText(lua, 1);
  const char* pattern = CheckText(lua, 2).data();
  const int type = lua_type(lua, 3);
  const auto most = static_cast<int>(luaL_optinteger(lua, 4, static_cast<lua_Integer>(text.size() + 1)));
  luaL_argcheck(lua, type == LUA_TNUMBER || type == LUA_TSTRING || type == LUA_TFUNCTION || type == LUA_TTABLE, 3,
                "string/function/table expected");
  const bool anchored = *pattern == '^';
  if (anchored) ++pattern;
  Matcher matcher(lua, text);
  const char* s = text.data();
  const char* const last = s + text.size();
  // The matcher's steps do not account for the time that it takes to copy a long replacement.
  constexpr size_t kLarge = 4096;
  const bool is_large = type == LUA_TSTRING && lua_objlen(lua, 3) > kLarge;
  lua_Integer count = 0;
  luaL_Buffer result;
  luaL_buffinit(lua, &result);
  while (count < most) {
    const char* const end = matcher.MatchAt(s, pattern);
    if (end != nullptr) {
      ++count;
      AddReplacement(lua, &result, matcher, s, end);
      if (is_large) Interpreter::Of(lua).Look(lua);
    }
    if (end != nullptr && end > s) {
      s = end;
    } else if (s < last) {
      luaL_addchar(&result, *s++);
    } else {
      break;
    }
    if (anchored) break;
  }
  luaL_addlstring(&result, s, static_cast<size_t>(last - s));
  luaL_pushresult(&result);
  lua_pushinteger(lua, count);
  return 2;
}

}  // namespace

void SetPatternFunctions(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"find", Find}, {"match", Match}, {"gmatch", MatchAll}, {"gsub", Replace}};
  SetFunctions(lua, kFunctions);
  lua_getfield(lua, -1, "gmatch");
  lua_setfield(lua, -2, "gfind");  // its older name
}

}  // namespace tessera::scripting
