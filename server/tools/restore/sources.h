// Finds the RDB files behind the paths that `restore` is given.
#pragma once

#include <string>
#include <vector>

#include "cluster/base/hash_prefixes.h"
#include "protocol/error.h"
#include "server/tools/backup/coverage.h"

namespace tessera::tools {

struct Source {
  std::string path;
  std::string sha256 = {};  // empty if unknown
  // Those that its node owned. A file of `redis-cli --cluster backup` may also have keys of slots that were moving.
  SlotSet slots = ~SlotSet();
  std::string backup = {};              // the directory whose MANIFEST or nodes.json lists the file
  bool is_named = false;                // on the command line
  cluster::HashPrefixes prefixes = {};  // known once the file has been read
};

struct Findings {
  std::vector<std::string> warnings;
  std::vector<std::string> objections;  // they stop a restore without --accept-risks
};

// Each path is an RDB file, a backup, a series of backups, the directory of `redis-cli --cluster backup`, or a
// directory of RDB files. Refuses a directory with an incomplete backup.
Error FindSources(const std::vector<std::string>& paths, std::vector<Source>& sources, Findings& findings);

}  // namespace tessera::tools
