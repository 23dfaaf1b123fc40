// Finds the RDB files behind the paths that `restore` is given.
#pragma once

#include <string>
#include <vector>

#include "server/base/error.h"
#include "server/tools/coverage.h"

namespace tessera::tools {

struct Source {
  std::string path;
  std::string sha256 = {};  // empty if unknown
  // Those that its node owned. A file of `redis-cli --cluster backup` may also have keys of slots that were moving.
  SlotSet slots = ~SlotSet();
};

// `path` is an RDB file, a backup, a series of backups, the directory of `redis-cli --cluster backup`, or a directory
// of RDB files. Refuses a backup that is incomplete.
Error AddSources(const std::string& path, std::vector<Source>& sources);

}  // namespace tessera::tools
