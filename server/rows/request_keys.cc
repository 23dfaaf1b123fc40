#include "server/rows/request_keys.h"

#include <cassert>

#include "protocol/ascii.h"
#include "protocol/number.h"
#include "server/rows/command_table.h"

namespace tessera {

int DatabaseIn(std::string_view text, int databases, int otherwise) {
  const int64_t db = protocol::ParseInt64(text).value_or(-1);
  return db >= 0 && db < databases ? static_cast<int>(db) : otherwise;
}

std::vector<size_t> DatabaseArguments(const CommandRow& row, std::span<const std::string_view> argv) {
  if (row.selects_database()) return {1};
  if (row.swaps_databases()) return {1, 2};
  if (row.databases == NamedDatabases::kSecond) return {2};
  std::vector<size_t> indexes;
  for (size_t i = 3; row.databases == NamedDatabases::kOptionDb && i + 1 < argv.size(); ++i)
    if (protocol::EqualsIgnoreCase(argv[i], "DB")) indexes.push_back(++i);
  return indexes;
}

std::vector<size_t> SortPatternArguments(const CommandRow& row, std::span<const std::string_view> argv) {
  using protocol::EqualsIgnoreCase;
  std::vector<size_t> indexes;
  for (size_t i = 2; row.across.needs == Needs::kSortPatterns && i + 1 < argv.size(); ++i) {
    const bool is_get = EqualsIgnoreCase(argv[i], "GET"), is_by = EqualsIgnoreCase(argv[i], "BY");
    if (is_get || is_by || EqualsIgnoreCase(argv[i], "STORE")) ++i;
    if (is_get || (is_by && argv[i].find('*') != std::string_view::npos)) indexes.push_back(i);
  }
  return indexes;
}

const RequestKeys& RequestKeys::Find(const CommandRow& row, Argv argv, int db, int databases) {
  constexpr size_t kReusedKeysMax = 1024;
  if (keys_.capacity() > kReusedKeysMax) *this = RequestKeys();
  keys_.clear();
  FindRoutedKeys(row, argv, positions_);
  for (const auto& [index, flags] : positions_)
    keys_.push_back({argv[static_cast<size_t>(index)], static_cast<size_t>(index), db, flags});
  if (row.databases == NamedDatabases::kNone || keys_.empty()) return *this;

  const std::vector<size_t> named = DatabaseArguments(row, argv);
  const int destination = named.empty() ? db : DatabaseIn(argv[named.back()], databases, db);
  if (destination == db) return *this;
  if (row.databases == NamedDatabases::kSecond) keys_.push_back(keys_.front());
  assert(keys_.size() == 2);
  keys_.back().db = destination;
  return *this;
}

}  // namespace tessera
