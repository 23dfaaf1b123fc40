// A server inside a tool, without sockets or files.
#pragma once

#include <string>
#include <vector>

#include "persistence/files/posix_file_system.h"
#include "server/all_types.h"
#include "server/config/options.h"
#include "server/parts.h"

namespace tessera::tools {

struct LocalServer {
  explicit LocalServer(int databases = 1);

  // As a client's command. Returns the text of an error reply, or nothing.
  std::string Execute(const std::vector<std::string_view>& command);
  // As a command of an AOF.
  Error Replay(const std::vector<std::string_view>& command);
  // Brings the search indexes up to date, and returns their size.
  uint64_t IndexBytes();

  config::Options options{AllOptionsWithTypes()};
  persistence::PosixFileSystem volume;
  DataFiles files{volume};
  Parts parts;
  Session session{parts.clients.NextId()}, loader{parts.clients.NextId(), SessionKind::kLoader};
};

}  // namespace tessera::tools
