// `return f(x)` is a tail call. The callee replaces the caller on the stack, so an error in f has no line number. In
// Redis's interpreter, C functions keep the caller's frame, and clients get the line. `return (f(x))` keeps it here
// too, and means the same if one value is wanted.
#pragma once

#include <string>
#include <string_view>

namespace tessera::scripting::luajit {

// Puts parentheses around what a chunk returns, of which only the first value is used, and around calls that any
// function returns if they have one value: those of commands and of what packs and unpacks. Lines stay as they are.
std::string WithoutTailCalls(std::string_view code);

}  // namespace tessera::scripting::luajit
