#include "server/execution/command_read_ahead.h"

#include <algorithm>

#include "protocol/resp_parser.h"
#include "server/execution/footprint.h"

namespace tessera {

const CommandRow* CommandReadAhead::RowOf(Argv argv) const {
  return ExecutableRow(sender_ == SessionKind::kNormal ? commands_.Find(argv) : commands_.FindInLog(argv), argv.size());
}

const std::vector<KeyPosition>& CommandReadAhead::KeysReadBy(const CommandRow* row, Argv argv) {
  keys_.clear();
  if (row == nullptr || row->keys.empty()) return keys_;
  FindKeys(*row, argv, keys_);
  std::erase_if(keys_, [row](const KeyPosition& key) { return !ReadsValue(*row, key.flags, /*has_followers=*/false); });
  return keys_;
}

bool CommandReadAhead::Misses(int db, Argv argv) {
  return keyspace_.bytes_on_disk() != 0 &&
         std::ranges::any_of(KeysReadBy(RowOf(argv), argv), [&](const KeyPosition& key) {
           return store::ReadAhead::Misses(keyspace_.db(db).Peek(argv[static_cast<size_t>(key.index)]));
         });
}

void CommandReadAhead::Add(int db, const CommandRow* row, Argv argv) {
  const std::vector<KeyPosition>& keys = KeysReadBy(row, argv);
  if (keys.empty() || db >= keyspace_.database_count()) return ahead_.Add({});
  for (const KeyPosition& key : keys)
    if (!is_full()) ahead_.Add(keyspace_.db(db).Peek(argv[static_cast<size_t>(key.index)]));
}

void CommandReadAhead::AddInput(int db, std::string_view input) {
  using Status = protocol::ParseResult::Status;
  input = input.substr(0, store::ReadAhead::kBytesMax);
  protocol::RequestParser parser;
  std::vector<std::string_view> argv;
  while (!input.empty() && !is_full()) {
    const protocol::ParseResult result = parser.Parse(input, argv);
    if (result.status != Status::kCommand && result.status != Status::kEmpty) return;
    input.remove_prefix(result.consumed);
    const CommandRow* row = result.status == Status::kCommand ? RowOf(argv) : nullptr;
    Add(db, row, argv);
    if (row != nullptr) db = DatabaseAfter(*row, argv, db, keyspace_.database_count());
  }
}

}  // namespace tessera
