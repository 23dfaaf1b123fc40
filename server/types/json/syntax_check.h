// The slow path for text that simdjson does not read as Redis does. simdjson reports no position with an error, refuses
// integers beyond 64 bits, and drops the sign of -0.
#pragma once

#include <string>
#include <string_view>

namespace tessera::json {

struct SyntaxCheck {
  std::string error;  // as Redis words it, or empty
  std::string text;   // if there is no error: the text with those integers written as doubles
};

SyntaxCheck CheckSyntax(std::string_view text, size_t depth_max);

}  // namespace tessera::json
