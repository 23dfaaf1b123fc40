#include "server/replication/copy/changes.h"

#include <algorithm>
#include <bit>

namespace tessera::copy {
namespace {

inline size_t NumberBytes(uint64_t number) { return (static_cast<size_t>(std::bit_width(number | 1)) + 6) / 7; }

inline char* PutNumber(char* out, uint64_t number) {
  for (; number >= 0x80; number >>= 7) *out++ = static_cast<char>(number | 0x80);
  *out++ = static_cast<char>(number);
  return out;
}

inline bool TakeNumber(std::string_view& bytes, uint64_t& number) {
  number = 0;
  for (int shift = 0; shift < 64 && !bytes.empty(); shift += 7) {
    const auto byte = static_cast<uint8_t>(bytes.front());
    bytes.remove_prefix(1);
    number |= uint64_t{byte & 0x7fu} << shift;
    if (byte < 0x80) return true;
  }
  return false;
}

inline bool TakeBytes(std::string_view& bytes, std::string_view& taken) {
  uint64_t size = 0;
  if (!TakeNumber(bytes, size) || size > bytes.size()) return false;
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
  for (const std::string_view argument : argv) size += NumberBytes(argument.size()) + argument.size();
  const size_t begin = changes.size();
  changes.resize(begin + NumberBytes(slot) + NumberBytes(database) + NumberBytes(size) + size);
  char* out = PutNumber(PutNumber(PutNumber(changes.data() + begin, slot), database), size);
  for (const std::string_view argument : argv)
    out = std::copy(argument.begin(), argument.end(), PutNumber(out, argument.size()));
}

bool TakeChange(std::string_view& changes, Change& change) {
  std::string_view rest = changes;
  uint64_t slot = 0, db = 0;
  if (!TakeNumber(rest, slot) || !TakeNumber(rest, db) || !TakeBytes(rest, change.arguments) || slot > kDefinition ||
      db > INT32_MAX)
    return false;
  change.slot = static_cast<uint16_t>(slot);
  change.db = static_cast<int>(db);
  change.encoded = {changes.data(), changes.size() - rest.size()};
  changes = rest;
  return true;
}

}  // namespace tessera::copy
