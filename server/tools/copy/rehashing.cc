#include "server/tools/copy/rehashing.h"

#include <algorithm>

#include "persistence/rdb/rdb_format.h"
#include "server/types/time_series/series.h"

namespace tessera::tools {
namespace {

// The payload of a module's value begins with its type, the mark of a 64-bit number, and the module's ID.
bool RestoresSeries(const CommandKeys& command) {
  constexpr std::string_view kModuleHead = "\x07\x81";
  const bool may_restore = command.row->group == Group::kGeneric || command.row->has(kAsking);
  if (!may_restore || command.argv.size() < 4 || !command.argv[3].starts_with(kModuleHead)) return false;
  uint64_t id = 0;
  for (const char byte : command.argv[3].substr(kModuleHead.size(), sizeof id))
    id = id << 8 | static_cast<uint8_t>(byte);
  return persistence::RdbModuleName(id) == time_series::kType.name;
}

}  // namespace

std::string Rehashed(std::string_view changes, const cluster::HashPrefixes& of_target, CommandKeys& command) {
  std::string out;
  for (Change change; copy::TakeChange(changes, change);) {
    if (!command.Parse(change)) {
      out += change.encoded;  // the target reports it
      continue;
    }
    // A series may name others in its compaction rules. The rewriter checks their slots.
    copy::AppendChange(out, RestoresSeries(command) ? copy::kSeveralSlots : command.Slot(of_target), change.db,
                       command.argv);
  }
  return out;
}

bool IsNested(std::string_view position) { return position.starts_with(';'); }

std::string Nested(const Positions& of_source) {
  std::string text = std::string(";").append(of_source.Encode());
  std::ranges::replace(text, '\n', ';');
  return text;
}

Positions Unnested(std::string position) {
  Positions positions(~SlotSet(), kBusyPosition);
  if (!IsNested(position)) return positions;
  std::ranges::replace(position, ';', '\n');
  positions.Assign(Positions::Decode(position).value_or(Positions()));
  return positions;
}

}  // namespace tessera::tools
