// The files of the crash log, which holds the writes since an RDB file was made (server/durability/crash_log.h).
//
// The log is a series of incremental AOF files with the names DBFILENAME.NUMBER.incr. A file may begin with these
// lines:
//
//   "#FOLLOWS:" bytes CRLF          It continues the file with the previous number, after so many bytes of that one.
//   "#SNAPSHOT:" id "," ms CRLF     It continues the RDB file with this ID (rdb_id.h). The keys of that file that had
//                                   expired at this Unix time were not loaded.
//
// The files are never synced, so a power loss may leave any of them incomplete.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/aof/recovery.h"

namespace tessera::persistence {

std::string CrashLogPath(std::string_view rdb_path, uint64_t number);
std::string CrashLogSnapshotLine(std::string_view id, int64_t expired_at_ms);

// The numbers of the files that exist, in ascending order.
std::vector<uint64_t> ListCrashLog(FileSystem& file_system, const std::string& rdb_path);
// Removes the files whose numbers are not from `first` to `last`.
void TrimCrashLog(FileSystem& file_system, const std::string& rdb_path, uint64_t first, uint64_t last);

// The part of the log that continues one RDB file without a gap.
struct CrashLogPlan {
  std::vector<RecoveryFile> files;  // each with the number of its intact bytes
  uint64_t first = 0;               // the number of the first one
  uint64_t bytes = 0;
  uint64_t writes = 0;
  int64_t expired_at_ms = 0;
  bool is_damaged = false;  // the files have more than that, beyond an incomplete command

  uint64_t last() const { return first + files.size() - 1; }
};

// Reads all of that part, because no command may be applied before its checksum is known to be right.
CrashLogPlan PlanCrashLog(FileSystem& file_system, const std::string& rdb_path, std::string_view rdb_id);

}  // namespace tessera::persistence
