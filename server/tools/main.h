// The entry point of tessera-cluster, which is a second name of the server's program.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

namespace tessera::tools {

// The arguments for Main, if `argv` runs the program as tessera-cluster, or has a spelling such as
// `tessera-server --backup`. Otherwise the process is a server.
std::optional<std::vector<std::string>> ArgumentsIfCalled(std::span<char* const> argv);

// Returns the exit code.
int Main(const std::vector<std::string>& words);

}  // namespace tessera::tools
