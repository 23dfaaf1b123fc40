// Lua 5.1 converts numbers to and from text with sprintf and strtod, which are slow. lua.cmake redirects its calls
// to these functions. They give the same results.
#include <charconv>
#include <cmath>
#include <cstdarg>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "server/scripting/lua/lua.h"

namespace {

// As sprintf with LUA_NUMBER_FMT, which is "%.14g".
int WriteNumber(double value, char* out) {
  constexpr int kDigits = 14;
  char* const limit = out + LUAI_MAXNUMBER2STR - 1;
  const bool is_integer = value != 0 && std::abs(value) < 1e14 && value == std::trunc(value);  // 0 may be -0
  char* const end = is_integer ? std::to_chars(out, limit, static_cast<int64_t>(value)).ptr
                               : std::to_chars(out, limit, value, std::chars_format::general, kDigits).ptr;
  *end = '\0';
  return static_cast<int>(end - out);
}

}  // namespace

extern "C" {

// Replaces __sprintf_chk, the form of sprintf that Debian's hardened builds call.
[[gnu::used, gnu::visibility("hidden")]] int tessera_lua_sprintf_chk(char* out, int /*flags*/, size_t size,
                                                                     const char* format, ...) {
  va_list arguments;
  va_start(arguments, format);
  // `size` is SIZE_MAX if the caller's compiler did not know it.
  const int length = std::strcmp(format, LUA_NUMBER_FMT) == 0 ? WriteNumber(va_arg(arguments, double), out)
                     : size == SIZE_MAX                       ? std::vsprintf(out, format, arguments)
                                                              : std::vsnprintf(out, size, format, arguments);
  va_end(arguments);
  return length;
}

[[gnu::used, gnu::visibility("hidden")]] double tessera_lua_strtod(const char* text, char** end) {
  const char* const last = text + std::strlen(text);
  double value = 0;
  const auto [stop, error] = std::from_chars(text, last, value);
  if (error != std::errc() || stop != last || std::isnan(value)) return std::strtod(text, end);
  *end = const_cast<char*>(stop);
  return value;
}

}  // extern "C"
