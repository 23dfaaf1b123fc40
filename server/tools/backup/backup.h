// `tessera-cluster backup`. coverage.h explains how it deals with slots that move.
#pragma once

#include "server/tools/deployment/endpoint.h"
#include "server/tools/remote/object_store.h"
#include "server/tools/report.h"

namespace tessera::tools {

struct BackupJob {
  std::string PlaceName() const { return store != nullptr ? store->NameOf("") : arguments.operands[0]; }

  const Arguments& arguments;
  const Connector& connector;
  Endpoint& source;
  Report& report;
  const ObjectStore* store;  // null if the backup goes into a directory
};

Error RunBackup(const BackupJob& job);
// For --dry-run. In an object store, the paths are relative.
Error DescribeBackup(const BackupJob& job, const std::vector<std::string>& obsolete);

}  // namespace tessera::tools
