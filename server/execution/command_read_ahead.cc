#include "server/execution/command_read_ahead.h"

#include <algorithm>
#include <vector>

#include "protocol/resp_parser.h"
#include "server/execution/footprint.h"

namespace tessera {

const CommandRow* CommandReadAhead::RowOf(Argv argv) const {
  return ExecutableRow(sender_ == SessionKind::kNormal ? commands_.Find(argv) : commands_.FindInLog(argv), argv.size());
}

store::EntryRef CommandReadAhead::EntryReadBy(const CommandRow& row, const RequestKey& key) const {
  if (key.db >= keyspace_.database_count() || !ReadsValue(row, key.flags, /*has_followers=*/false)) return {};
  return keyspace_.db(key.db).Peek(key.name);
}

bool CommandReadAhead::Misses(int db, Argv argv) {
  const CommandRow* row = keyspace_.bytes_on_disk() != 0 ? RowOf(argv) : nullptr;
  const auto misses = [&](const RequestKey& key) { return store::ReadAhead::Misses(EntryReadBy(*row, key)); };
  return row != nullptr && std::ranges::any_of(keys_.Find(*row, argv, db, keyspace_.database_count()), misses);
}

void CommandReadAhead::Add(int db, const CommandRow* row, Argv argv) {
  if (row == nullptr || keys_.Find(*row, argv, db, keyspace_.database_count()).empty()) return ahead_.Add({});
  for (const RequestKey& key : keys_)
    if (!is_full()) ahead_.Add(EntryReadBy(*row, key));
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
