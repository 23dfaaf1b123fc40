// Migrates a directory in which two servers of 0.5.0 were running. The second one wrote a copy of the AOF, and took the
// first one's place when that had ended. The file .APPENDDIRNAME.APPENDFILENAME.next was the journal of that takeover:
//   1. the directory of the second server's files
//   2. the directory for the first server's files, once the takeover has begun
//   3. "moved", once these files are there
#pragma once

#include "persistence/aof/aof_log.h"
#include "persistence/result.h"

namespace tessera {

// Finishes a takeover that a crash has interrupted, and removes the journal. It blocks.
persistence::Status FinishOldTakeover(const persistence::AofPaths& aof);

}  // namespace tessera
