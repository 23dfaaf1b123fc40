// Finds the server for the tools that start one.
#pragma once

#include <string>
#include <string_view>

namespace tessera {

// The path of the program with this name beside the running one. If there is none, the name, to be looked up in PATH.
std::string SiblingProgram(std::string_view name);

}  // namespace tessera
