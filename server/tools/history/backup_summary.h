// Describes the ordinary backups of a place for `history`, from their MANIFESTs and the sizes of their files.
#pragma once

#include <string>
#include <vector>

#include "server/tools/backup/backup_directory.h"
#include "server/tools/remote/object_store.h"

namespace tessera::tools {

struct BackupSummary {
  std::string name;
  std::string time;  // in RFC 3339, or empty
  Origin origin;
  uint64_t bytes = 0;
  Error damage = {};
};

// Both list the oldest first.
std::vector<BackupSummary> SummarizeBackups(const std::string& directory);
Error SummarizeBackups(const ObjectStore& store, const Objects& objects, std::vector<BackupSummary>& backups);

}  // namespace tessera::tools
