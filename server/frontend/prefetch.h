// Fetches from main memory what the next commands of a pipeline will look at. These are guesses by the place of a word:
// a wrong one costs a little time and changes nothing. Loop thread.
#pragma once

#include <cstddef>

#include "server/frontend/request_reader.h"
#include "server/store/keyspace.h"

namespace tessera {

// Two steps for all commands that the room has parsed; each is taken once. The processor waits for many lines as long
// as for one, if it is asked for them together. The room's `keys` get the second word of each command, if it has one.
void PrefetchBuckets(const store::Keyspace& keyspace, int db, ReadBuffers& room);
void PrefetchEntries(const store::Keyspace& keyspace, int db, ReadBuffers& room);
// The third step, for store::kPrefetchMax commands from `first` on: the leaves of large values.
void PrefetchElements(const store::Keyspace& keyspace, int db, const ReadBuffers& room, size_t first);

}  // namespace tessera
