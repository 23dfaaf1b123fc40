// Reads where a node's files end in the replication stream, in a time that does not depend on their size. A restarted
// primary hands over by that (cluster/failover/restart_hand_over.h).
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "persistence/aof/recovery.h"
#include "server/durability/recent_commands.h"

namespace tessera {

struct FilesEnd {
  std::string replication_id;
  int64_t offset = 0;     // every change in the files ends here or before
  RecentCommands recent;  // the last ones of an AOF

  // Whether a copy of this history at offset `from` lacks nothing but commands of `recent`.
  bool Continues(int64_t from) const {
    return from >= offset || (!recent.runs.empty() && recent.runs.front().offset <= from);
  }
};

// None if the file names no history.
std::optional<FilesEnd> EndOfRdb(persistence::File& file);

// With `from`, the result continues that offset. None if the files name no history, have been edited or are damaged,
// or if that would take more than their last 64 MB.
std::optional<FilesEnd> ReadFilesEnd(persistence::FileSystem& files, const persistence::RecoveryPlan& plan,
                                     std::optional<int64_t> from);

}  // namespace tessera
