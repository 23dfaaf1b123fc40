// Turns a snapshot that arrives in pieces into commands that overwrite the keys.
#pragma once

#include <functional>
#include <set>
#include <utility>

#include "server/config/options.h"
#include "server/tools/feed/command_keys.h"
#include "server/tools/feed/snapshot_transfer.h"
#include "server/tools/restore/definitions.h"
#include "server/values/value_builder.h"

namespace tessera::tools {

class SnapshotReader {
 public:
  using OnCommand = std::function<void(uint16_t slot, int db, const Words& command)>;
  using OnKey = std::function<void(int db, std::string_view key)>;
  SnapshotReader(const cluster::HashPrefixes& prefixes, OnKey on_key, OnCommand on_command)
      : prefixes_(prefixes), on_key_(std::move(on_key)), on_command_(std::move(on_command)) {}

  Error Read(std::string_view bytes);

  bool has_ended() const { return transfer_.has_ended(); }
  // After the end.
  std::string_view rest() const { return transfer_.rest(); }
  const SourcePosition& position() const { return position_; }  // as far as the snapshot states it
  const std::set<std::string>& warnings() const { return definitions_.unreadable(); }

 private:
  Error OnRecord(const persistence::RdbRecord& record);
  void ReadPosition(const persistence::RdbRecord& field);
  void WriteKey(const persistence::RdbRecord& record, const store::Object* object);
  void WriteDefinitions();

  const cluster::HashPrefixes& prefixes_;
  const OnKey on_key_;
  const OnCommand on_command_;
  const config::Options options_{AllOptionsWithTypes()};
  ValueBuilder values_{options_.config(), AllTypes(), 0};
  Definitions definitions_{options_.config()};
  KeyEncoder encoder_{{}};
  SnapshotTransfer transfer_{
      {values_, [this](const persistence::RdbReader& reader) { return OnRecord(reader.record()); }}};
  SourcePosition position_ = {.offset = -1};
  bool has_new_definitions_ = false;
};

}  // namespace tessera::tools
