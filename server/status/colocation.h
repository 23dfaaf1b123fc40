// The migrations that would bring slots together in a cluster that does not do so by itself.
#pragma once

#include <cstdint>
#include <vector>

#include "cluster/base/types.h"
#include "server/status/survey.h"

namespace tessera::status {

// It points into the survey.
struct Colocation {
  struct Migration {
    const Member *source, *target;
    std::vector<cluster::Slot> slots;
  };

  bool is_automatic = false;  // a declared shape does it, and the other fields are empty
  std::vector<Migration> migrations = {};
  uint64_t slots = 0, requests_per_s = 0;  // that move, and that gain by it
  uint64_t groups_without_place = 0;
};

Colocation PlanColocation(const Survey& survey);

}  // namespace tessera::status
