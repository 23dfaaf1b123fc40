// A list of write commands, as COPY-APPLY takes it and `backup --follow` stores it. All numbers are LEB128:
//
//   change = slot database size (length bytes)...        `size` covers the arguments
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/base/types.h"

namespace tessera::copy {

// In place of a slot: a command that a cluster cannot run, and one that defines a function or an index.
inline constexpr uint16_t kSeveralSlots = cluster::kSlotCount, kDefinition = kSeveralSlots + 1;

struct Change {
  // Returns false if the arguments are malformed, or if there are none.
  bool Arguments(std::vector<std::string_view>& argv) const;
  std::string_view SecondArgument() const;  // usually the key

  uint16_t slot = 0;
  int db = 0;
  std::string_view arguments, encoded;
};

void AppendChange(std::string& changes, uint16_t slot, int db, std::span<const std::string_view> argv);
inline void AppendChange(std::string& changes, uint16_t slot, int db, std::initializer_list<std::string_view> argv) {
  AppendChange(changes, slot, db, std::span(argv.begin(), argv.size()));
}
// Removes the first change from `changes`. Returns false at their end, or at a malformed change, which stays.
bool TakeChange(std::string_view& changes, Change& change);

}  // namespace tessera::copy
