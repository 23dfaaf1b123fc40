// Debian's Lua 5.1 rejects `[[` inside a string or comment in `[[ ]]`. Redis's accepts it.
#pragma once

#include <string>
#include <string_view>

namespace tessera::scripting {

// Rewrites such strings and comments as `[=[ ]=]`. Their contents and the line numbers stay the same.
std::string WithoutNestedBrackets(std::string_view code);

// Undoes the rewriting in a syntax error that quotes such a string. `code` is the original.
std::string WithOriginalBrackets(std::string_view error, std::string_view code);

}  // namespace tessera::scripting
