#include "server/tools/deployment/inventory.h"

#include <algorithm>

#include "cluster/base/text.h"
#include "protocol/error_kind.h"
#include "server/status/units.h"

namespace tessera::tools {
namespace {

// Selects one database after the other, until the server has no more.
Error ProbeDatabases(Connection& connection, std::set<int>& databases) {
  constexpr int kDatabasesMax = 1 << 14;
  std::string reason = connection.address().Text() + " accepts any SELECT";
  for (int db = 1; db <= kDatabasesMax; ++db) {
    databases.insert(db - 1);
    const Reply reply = connection.Call({"SELECT", std::to_string(db)});
    if (!reply.IsError()) continue;
    if (LacksDatabase(reply)) {
      if (db > 1) connection.Call({"SELECT", "0"});
      return {};
    }
    reason = connection.Describe(reply);
    break;
  }
  return "cannot list the databases with INFO keyspace or SELECT. Name them with --db: " + reason;
}

bool IsUnknownCommand(const Reply& reply) {
  return reply.IsError() && IsErrorOf(reply.text, ErrorKind::kUnknownCommand);
}

// `list` may only be disabled. A server lacks the feature if it does not know the command `use` either.
NameList ListNames(std::span<const Primary> primaries, std::initializer_list<std::string_view> list,
                   std::string_view use) {
  NameList found;
  for (const Primary& node : primaries) {
    if (node.view.owned.none()) continue;
    const Reply reply = node.connection->Call(list);
    if (IsUnknownCommand(reply) && IsUnknownCommand(node.connection->Call({use}))) {
      found.is_supported = false;
    } else if (reply.IsError()) {
      return {.refusal = node.connection->Describe(reply)};
    }
    for (const Reply& item : reply.elements)
      found.names.insert(item.elements.size() > 1 ? item.elements[1].text : item.text);
  }
  return found;
}

}  // namespace

bool LacksDatabase(const Reply& reply) { return reply.IsError() && reply.text.starts_with("ERR"); }

Error FindDatabases(Connection& connection, const KeyFilter& filter, std::set<int>& databases) {
  const Reply reply = connection.Call({"INFO", "keyspace"});
  if (IsConnectionFailure(reply) || IsTemporary(reply)) return connection.Describe(reply);
  const status::Fields info = status::Fields::OfInfo(reply.text);
  for (const auto& [name, value] : info.all())
    if (int db = 0; name.starts_with("db") && cluster::ParseNumber(std::string_view(name).substr(2), db))
      databases.insert(db);
  if (!databases.empty()) return {};
  // A service may also send the section without its lines.
  Error error = ProbeDatabases(connection, databases);
  if (!error || connection.failed()) return error;
  connection.Call({"SELECT", "0"});
  const bool looks_empty = info.HasSection("Keyspace") && connection.Call({"DBSIZE"}).integer == 0;
  databases = looks_empty ? std::set<int>() : filter.databases;
  return looks_empty || !databases.empty() ? Error() : error;
}

Error ScanKeyNames(const Connector& connector, const Primary& node, const KeyFilter& filter,
                   const OnKeyNames& on_keys) {
  const std::string pattern = filter.patterns.size() == 1 ? filter.patterns[0] : "*";
  Connection connection(connector, node.connection->address());
  node.Confirm(connection);
  std::set<int> databases;
  if (Error error = FindDatabases(connection, filter, databases)) return error;
  for (const int db : databases) {
    if (!filter.Has(db)) continue;
    if (db != 0)
      if (const Reply reply = connection.Call({"SELECT", std::to_string(db)}); reply.IsError())
        return connection.Describe(reply);
    std::string cursor = "0";
    do {
      const Reply page = connection.Call({"SCAN", cursor, "MATCH", pattern, "COUNT", "250"});
      if (page.elements.size() != 2) return connection.Describe(page);
      cursor = page.elements[0].text;
      std::vector<std::string> keys;
      for (const Reply& key : page.elements[1].elements)
        if (filter.Has(db, key.text)) keys.push_back(key.text);
      if (Error error = on_keys(db, keys)) return error;
    } while (cursor != "0");
  }
  return {};
}

Error FindAnyKey(const Connector& connector, const Primaries& primaries, const KeyFilter& filter, bool& is_found) {
  const auto stop_at_key = [](int /*db*/, const std::vector<std::string>& keys) {
    return keys.empty() ? Error() : Error(ErrorCode::kExists, "a key exists");
  };
  is_found = true;
  for (const Primary& node : primaries.reached) {
    const std::optional<int64_t> keys = node.info.Keys();
    if (keys > 0 && filter.empty()) return {};
    if (keys == 0 && node.info.Has("tessera_version")) continue;
    Error error = ScanKeyNames(connector, node, filter, stop_at_key);
    // The user may lack SCAN. The count is then all that is known.
    if (error.code() == ErrorCode::kExists || (error && keys > 0)) return {};
    if (error && !keys) return error;
  }
  is_found = false;
  return {};
}

uint64_t ExpectedKeys(std::span<const Primary> primaries, const KeyFilter& filter) {
  if (!filter.patterns.empty()) return 0;
  int64_t keys = 0;
  for (const Primary& node : primaries) {
    if (filter.databases.empty()) keys += node.info.Keys().value_or(0);
    for (const int db : filter.databases)
      keys += status::Fields::OfValue(node.info.Text(std::string("db").append(std::to_string(db)))).Number("keys");
  }
  return static_cast<uint64_t>(keys);
}

NameList LibrariesOf(std::span<const Primary> primaries) { return ListNames(primaries, {"FUNCTION", "LIST"}, "FCALL"); }

NameList IndexesOf(std::span<const Primary> primaries) { return ListNames(primaries, {"FT._LIST"}, "FT.SEARCH"); }

uint64_t CountLibraries(const Primary& node) {
  if (const auto count = node.info.Find("number_of_libraries")) return static_cast<uint64_t>(*count);
  return node.connection->Call({"FUNCTION", "LIST"}).elements.size();
}

uint64_t CountIndexes(const Primary& node) {
  if (const Reply list = node.connection->Call({"FT._LIST"}); !list.IsError()) return list.elements.size();
  const status::Fields info = status::Fields::OfInfo(node.connection->Call({"INFO", "search"}).text);
  return static_cast<uint64_t>(info.Number("search_number_of_indexes"));
}

bool AreSameDeployment(std::span<const Primary> one, std::span<const Primary> other) {
  for (const Primary& a : one) {
    const std::string run_id = a.info.Text("run_id");
    const bool has_id = run_id.find_first_not_of('0') != run_id.npos;  // a service may hide it
    for (const Primary& b : other)
      if (a.connection->dialed_address() == b.connection->dialed_address() ||
          (has_id && run_id == b.info.Text("run_id")))
        return true;
  }
  return false;
}

std::string DescribeData(const Connector& connector, const Primaries& primaries) {
  uint64_t keys = 0, libraries = 0, indexes = 0;
  for (const Primary& node : primaries.reached) {
    keys += static_cast<uint64_t>(node.info.Keys().value_or(0));
    libraries = std::max(libraries, CountLibraries(node));
  }
  if (keys > 0) return status::Counted(keys, "key");
  if (bool has_keys = false; FindAnyKey(connector, primaries, {}, has_keys) || has_keys)
    return "an unknown number of keys";
  if (libraries > 0) return status::Counted(libraries, "function library", "function libraries");
  for (const Primary& node : primaries.reached)
    if (node.view.owned.any()) indexes = std::max(indexes, CountIndexes(node));
  return indexes > 0 ? status::Counted(indexes, "search index", "search indexes") : "";
}

}  // namespace tessera::tools
