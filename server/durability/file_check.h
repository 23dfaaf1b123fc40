// tessera-server --check-rdb and --check-aof: reads a dataset as the server would at startup, without keeping the keys
// and without changing any file. Debian's redis-check-rdb is that of Redis 7.0 and refuses all newer files.
#pragma once

#include <cstdint>
#include <string>

#include "persistence/aof/recovery.h"
#include "persistence/files/file_system.h"
#include "server/values/type_descriptor.h"

namespace tessera {

class CommandTable;

struct FileCheck {
  std::string error;  // why the server would not load the files; empty if it would
  uint64_t keys = 0, commands = 0;
};

FileCheck CheckRdb(persistence::FileSystem& files, const std::string& path, TypeList types,
                   persistence::RdbReaderOptions options = {});
// `path` is a manifest or a single file. An incomplete last command is reported too.
FileCheck CheckAof(persistence::FileSystem& files, const std::string& path, TypeList types,
                   const CommandTable& commands);

}  // namespace tessera
