// Turns an RDB that arrives in pieces into commands that overwrite the keys.
#pragma once

#include <functional>
#include <set>
#include <utility>

#include "server/config/options.h"
#include "server/tools/feed/command_keys.h"
#include "server/tools/restore/definitions.h"
#include "server/values/value_builder.h"

namespace tessera::tools {

class SnapshotReader {
 public:
  using OnCommand = std::function<void(uint16_t slot, int db, const Words& command)>;
  explicit SnapshotReader(OnCommand on_command) : on_command_(std::move(on_command)) {}

  Error Read(std::string_view bytes);
  uint64_t TakeKeyCount() { return std::exchange(keys_, 0); }

  bool has_ended() const { return has_ended_; }
  // After the end.
  std::string_view rest() const { return reader_.Rest(); }
  int stream_db() const { return stream_db_; }
  const std::set<std::string>& warnings() const { return definitions_.unreadable(); }

 private:
  Error OnRecord(const persistence::RdbRecord& record);
  void WriteKey(const persistence::RdbRecord& record, const store::Object* object);
  void WriteDefinitions();

  const OnCommand on_command_;
  const config::Options options_{AllOptionsWithTypes()};
  persistence::RdbReader reader_;
  ValueBuilder values_{options_.config(), AllTypes(), 0};
  Definitions definitions_{options_.config()};
  KeyEncoder encoder_{{}};
  Words command_;
  uint64_t keys_ = 0;
  int stream_db_ = 0;
  bool has_ended_ = false, has_new_definitions_ = false;
};

}  // namespace tessera::tools
