// A store::ReadAhead for commands: those of a pipeline, an AOF, a primary or a copy. Loop thread.
#pragma once

#include <span>
#include <string_view>

#include "server/clients/session.h"
#include "server/rows/command_table.h"
#include "server/rows/request_keys.h"
#include "server/store/read_ahead.h"

namespace tessera {

class CommandReadAhead {
 public:
  using Argv = std::span<const std::string_view>;

  CommandReadAhead(const store::Keyspace& keyspace, const CommandTable& commands, SessionKind sender)
      : keyspace_(keyspace), commands_(commands), sender_(sender) {}

  // Whether the command would wait for the disk.
  bool Misses(int db, Argv argv);
  void Add(int db, Argv argv) { Add(db, RowOf(argv), argv); }
  // `input` is in RESP, and may end in the middle of a command.
  void AddInput(int db, std::string_view input);
  bool is_full() const { return ahead_.is_full(); }

 private:
  const CommandRow* RowOf(Argv argv) const;
  // Null if the command does not read the value.
  store::EntryRef EntryReadBy(const CommandRow& row, const RequestKey& key) const;
  void Add(int db, const CommandRow* row, Argv argv);

  const store::Keyspace& keyspace_;
  const CommandTable& commands_;
  const SessionKind sender_;
  store::ReadAhead ahead_;
  RequestKeys keys_;
};

}  // namespace tessera
