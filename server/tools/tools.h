// The commands of tessera-cluster that talk to running servers. They are modes of the server's binary, because they
// share its formats and data types.
#pragma once

#include <optional>
#include <span>
#include <string_view>

namespace tessera::tools {

// If the first argument names a tool, as --backup does, runs that tool and returns the exit code.
std::optional<int> RunTool(std::span<const std::string_view> args);

}  // namespace tessera::tools
