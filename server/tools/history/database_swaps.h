// Removes SWAPDB from a history, because a cluster or a restore with a filter cannot run it. Each change goes straight
// into the database in which the later swaps would leave its keys.
#pragma once

#include <map>
#include <vector>

#include "server/tools/feed/command_keys.h"

namespace tessera::tools {

class DatabaseSwaps {
 public:
  // Call it for all batches first.
  void Collect(const Batch& batch);
  // Call it before each pass of Apply over the same batches.
  void Rewind();
  void Apply(Batch& batch);

 private:
  std::optional<std::pair<int, int>> SwapIn(const Change& change);
  int FinalOf(int db) const;
  void Swap(std::pair<int, int> databases);

  std::vector<std::pair<int, int>> swaps_;
  std::map<int, int> final_;  // by the database at this point of the history
  CommandKeys command_;
};

}  // namespace tessera::tools
