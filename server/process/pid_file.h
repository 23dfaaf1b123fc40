// The file from which scripts read the server's process ID (option pidfile).
#pragma once

#include <string>

namespace tessera::pid_file {

// `path` is absolute. If the file cannot be written, the server logs that and runs without it.
void Write(const std::string& path);
// If it still names this process. Signal handlers may call it.
void Remove();

}  // namespace tessera::pid_file
