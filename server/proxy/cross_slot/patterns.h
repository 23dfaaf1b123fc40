// The BY and GET patterns of SORT name keys that only its elements reveal. Such a SORT runs on copies.
#pragma once

#include <optional>
#include <vector>

#include "cluster/base/types.h"
#include "server/proxy/wire.h"

namespace tessera::proxy::cross_slot {

struct Patterns {
  std::vector<cluster::Slot> slots = {};  // of the patterns with a hash tag
  bool match_any_slot = false;
};

// Nothing unless the command is a SORT with patterns.
std::optional<Patterns> PatternsOf(const CommandRow& row, Argv argv);

}  // namespace tessera::proxy::cross_slot
