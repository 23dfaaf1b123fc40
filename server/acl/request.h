// A request as ACL rules see it: a command, and the keys, channels and databases that it uses. These are found only
// when a rule needs them. The object is reused for the next command, so that a check allocates nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "server/rows/command.h"

namespace tessera::acl {

enum Access : uint8_t { kReads = 1, kWrites = 2 };
// 0 for a command that only tests whether a key exists.
uint8_t AccessOf(const KeyPosition& key);

class Request {
 public:
  using Argv = std::span<const std::string_view>;

  // `number` is the command's, `db` the database that the client has selected.
  void Begin(size_t number, const CommandRow& row, Argv argv, int db) {
    command_ = number;
    row_ = &row;
    argv_ = argv;
    db_ = db;
    keys_are_known_ = false;
  }

  size_t command() const { return command_; }
  const CommandRow& row() const { return *row_; }
  Argv argv() const { return argv_; }
  int db() const { return db_; }

  // None if the command will refuse the request as malformed.
  const std::vector<KeyPosition>& keys();
  std::span<const std::string_view> channels() const;  // they stand from the first argument on
  struct Database {
    int64_t number;
    size_t argument;  // 0: the client's own
  };
  std::vector<Database> databases() const;

 private:
  size_t command_ = 0;
  const CommandRow* row_ = nullptr;
  Argv argv_;
  int db_ = 0;
  bool keys_are_known_ = false;
  std::vector<KeyPosition> keys_;
};

}  // namespace tessera::acl
