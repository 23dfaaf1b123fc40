// Copies of data files. Paths are relative to dir, and all calls block.
#pragma once

#include <string>

#include "persistence/aof/aof_log.h"
#include "persistence/result.h"

namespace tessera {

// Returns a name that is not in use, for keeping a file or a directory that the server has not loaded.
std::string NameForUnloaded(const std::string& name);

// Creates the directory of `to`, and replaces `to`. It makes a hard link if possible, because no server changes an RDB
// file in place. Does nothing if `from` is missing.
persistence::Status CopyRdb(const std::string& from, const std::string& to);

// Copies the crash log of the RDB file `from`, so that it continues the RDB file `to`.
persistence::Status CopyCrashLog(const std::string& from, const std::string& to);

// Copies the AOF at `from` into `directory`. Another server may be writing it. Does nothing if it has no manifest.
persistence::Status CopyAof(const persistence::AofPaths& from, const std::string& directory);

// Moves the files of the AOF at `from` into `directory`, and leaves those of other AOFs. A call that was interrupted
// can be repeated.
persistence::Status MoveAof(const persistence::AofPaths& from, const std::string& directory);

}  // namespace tessera
