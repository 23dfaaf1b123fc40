// Makes an index agree with one key.
#pragma once

#include "server/base/resumable.h"
#include "server/search/indexes/live_index.h"
#include "server/store/keyspace.h"

namespace tessera::search {

// Reads the key in its first step. A large document is then prepared from a copy, in slices or on a worker. No worker
// may read the index during a step.
Resumable UpdateDocument(LiveIndex& live, store::Keyspace& keyspace, Workers& workers, WriteQueue::Write write);

}  // namespace tessera::search
