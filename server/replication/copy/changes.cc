#include "server/replication/copy/changes.h"

#include <algorithm>

#include "server/base/varint.h"

namespace tessera::copy {
namespace {

inline bool TakeBytes(std::string_view& bytes, std::string_view& taken) {
  uint64_t size = 0;
  if (!TakeCheckedVarint(bytes, size) || size > bytes.size()) return false;
  taken = {bytes.data(), size};
  bytes.remove_prefix(size);
  return true;
}

}  // namespace

bool Change::Arguments(std::vector<std::string_view>& argv) const {
  argv.clear();
  for (std::string_view rest = arguments; !rest.empty();)
    if (!TakeBytes(rest, argv.emplace_back())) return false;
  return !argv.empty();
}

std::string_view Change::SecondArgument() const {
  std::string_view rest = arguments, name, second;
  return TakeBytes(rest, name) && TakeBytes(rest, second) ? second : "";
}

void AppendChange(std::string& changes, uint16_t slot, int db, std::span<const std::string_view> argv) {
  const auto database = static_cast<uint64_t>(db);
  size_t size = 0;
  for (const std::string_view argument : argv) size += VarintBytes(argument.size()) + argument.size();
  const size_t begin = changes.size();
  changes.resize(begin + VarintBytes(slot) + VarintBytes(database) + VarintBytes(size) + size);
  char* out = WriteVarint(WriteVarint(WriteVarint(changes.data() + begin, slot), database), size);
  for (const std::string_view argument : argv)
    out = std::copy(argument.begin(), argument.end(), WriteVarint(out, argument.size()));
}

bool TakeChange(std::string_view& changes, Change& change) {
  std::string_view rest = changes;
  uint64_t slot = 0, db = 0;
  if (!TakeCheckedVarint(rest, slot) || !TakeCheckedVarint(rest, db) || !TakeBytes(rest, change.arguments) ||
      slot > kDefinition || db > INT32_MAX)
    return false;
  change.slot = static_cast<uint16_t>(slot);
  change.db = static_cast<int>(db);
  change.encoded = {changes.data(), changes.size() - rest.size()};
  changes = rest;
  return true;
}

}  // namespace tessera::copy
