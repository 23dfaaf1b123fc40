// Fetches from main memory what the next commands of a pipeline will look at. These are guesses by the place of a word:
// a wrong one costs a little time and changes nothing. Loop thread.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "server/store/keyspace.h"

namespace tessera {

// For at most kCommandsAhead commands. `keys` gets the second word of each, prepared, if it has one.
void Prefetch(const store::Keyspace& keyspace, int db, std::span<const std::vector<std::string_view>> commands,
              std::span<store::KeyRef> keys);

}  // namespace tessera
