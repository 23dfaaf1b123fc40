#include "server/tools/feed/snapshot_reader.h"

#include "cluster/base/text.h"
#include "server/tools/backup/rdb_file.h"
#include "server/tools/restore/split_rules.h"

namespace tessera::tools {

Error SnapshotReader::Read(std::string_view bytes) {
  if (Error error = transfer_.Read(bytes)) return error;
  if (has_ended() && has_new_definitions_) WriteDefinitions();
  return {};
}

void SnapshotReader::ReadPosition(const RdbRecord& field) {
  if (field.name == "repl-id") position_.history = field.value;
  if (field.name == "repl-offset" && !cluster::ParseNumber(field.value, position_.offset)) position_.offset = -1;
  if (field.name == "repl-stream-db" && cluster::ParseNumber(field.value, position_.db))
    position_.db = std::max(position_.db, 0);
}

Error SnapshotReader::OnRecord(const RdbRecord& record) {
  using Kind = RdbRecord::Kind;
  if (!values_.error().empty()) return persistence::RefusalOf(record, values_.error()).ToText();
  if (IsKey(record)) {
    // Some indexes do not scan the keys that exist already.
    if (has_new_definitions_) WriteDefinitions();
    WriteKey(record, record.kind == Kind::kValue ? values_.Take().object.get() : nullptr);
    return {};
  }
  if (record.kind == Kind::kAux) ReadPosition(record);
  const size_t known = definitions_.size();
  Error error = definitions_.Add(record);
  has_new_definitions_ |= definitions_.size() != known;
  return error;
}

void SnapshotReader::WriteKey(const RdbRecord& record, const store::Object* object) {
  const cluster::Slot slot = prefixes_.SlotOf(record.entry.key);
  const auto db = static_cast<int>(record.database);
  on_key_(db, record.entry.key);
  if (const Words& command = encoder_.Encode(record, object, KeyEncoder::IfExists::kReplace); !command.empty())
    return on_command_(SplitRules::AreIn(prefixes_, record, object) ? copy::kSeveralSlots : slot, db, command);
  KeyEncoder::ReplaceInParts(record, object, [&](const Words& part) { on_command_(slot, db, part); });
}

void SnapshotReader::WriteDefinitions() {
  has_new_definitions_ = false;
  for (const Command& command : definitions_.ReplacingCommands())
    on_command_(copy::kDefinition, 0, {command.begin(), command.end()});
}

}  // namespace tessera::tools
