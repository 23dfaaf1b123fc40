#include "server/tools/copy/sources.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/tools/cli/shared_options.h"

namespace tessera::tools {
namespace {

bool IsFor(const DatabaseMapping& mapping, const CopySource& source) {
  return !mapping.source || std::ranges::count(source.side.location.addresses, *mapping.source) > 0;
}

Error SelectDatabaseOfUrl(CopySource& source) {
  if (!source.side.database) return {};
  const std::set<int> chosen = {*source.side.database};
  if (!source.filter.databases.empty() && source.filter.databases != chosen)
    return "name the source's databases either in its URL, or with --db";
  source.filter.databases = chosen;
  return {};
}

Error MapToDatabaseOfUrl(const Arguments& arguments, CopySource& source) {
  if (!arguments.to.database) return {};
  const int target_db = *arguments.to.database;
  std::set<int>& databases = source.filter.databases;
  // Many URLs end with /0 only by habit.
  if (target_db == 0 && (databases.size() != 1 || !arguments.database_mappings.empty())) return {};
  if (!arguments.database_mappings.empty()) return "name the target's databases either in its URL, or with --map-db";
  if (databases.size() > 1) return "the target's URL names one database. To merge several into it, use --map-db";
  source.assumes_database_0 = databases.empty();
  if (source.assumes_database_0) databases.insert(0);
  source.database_map[*databases.begin()] = target_db;
  return {};
}

Error AddMapping(const DatabaseMapping& mapping, CopySources& sources) {
  bool is_used = false;
  for (CopySource& source : sources) {
    if (!IsFor(mapping, source) || !source.filter.Has(mapping.from)) continue;
    is_used = true;
    if (source.database_map.try_emplace(mapping.from, mapping.to).first->second != mapping.to)
      return fmt::format("--map-db names database {} twice", mapping.from);
  }
  if (is_used) return {};
  return fmt::format("--map-db names database {} of {}, which is not copied", mapping.from,
                     mapping.source ? mapping.source->Text() : "the source");
}

std::string NameOfSide(const Side& side) {
  const Location& location = side.location;
  return fmt::format("{}{}{}", location.addresses[0].Text(), location.sentinel_name.empty() ? "" : "/",
                     location.sentinel_name);
}

}  // namespace

std::string CopySource::Name() const { return NameOfSide(side); }

int CopySource::TargetDatabaseOf(int db) const {
  const auto mapped = database_map.find(db);
  return mapped != database_map.end() ? mapped->second : db;
}

std::vector<int> CopySource::DatabasesInto(int target_db) const {
  std::vector<int> databases;
  if (filter.Has(target_db) && !database_map.contains(target_db)) databases.push_back(target_db);
  for (const auto& [from, to] : database_map)
    if (to == target_db) databases.push_back(from);
  return databases;
}

Error PrepareSources(const Arguments& arguments, CopySources& sources) {
  std::map<std::pair<std::string, int>, std::pair<Side, Connector>> by_name;
  for (const std::string& url : arguments.source_urls) {
    Side side = arguments.from;
    side.connection.timeout_s = arguments.to.connection.timeout_s;
    Connector connector;
    if (Error error = PrepareSide({url}, side, connector, /*may_be_own_server=*/false)) return error;
    if (!by_name.try_emplace({NameOfSide(side), side.database.value_or(-1)}, side, std::move(connector)).second)
      return fmt::format("the source {} is named twice", NameOfSide(side));
  }
  for (auto& [name, prepared] : by_name) {
    CopySource& source = sources.emplace_back(std::move(prepared.first), std::move(prepared.second));
    source.filter = arguments.filter;
    if (Error error = SelectDatabaseOfUrl(source)) return error;
    if (Error error = MapToDatabaseOfUrl(arguments, source)) return error;
  }
  for (const DatabaseMapping& mapping : arguments.database_mappings)
    if (Error error = AddMapping(mapping, sources)) return error;
  for (CopySource& source : sources)
    std::erase_if(source.database_map, [](const auto& entry) { return entry.first == entry.second; });
  return {};
}

bool IsOneToOne(const CopySources& sources) { return sources.size() == 1 && sources[0].database_map.empty(); }

bool IsWholeCopy(const CopySources& sources) { return IsOneToOne(sources) && sources[0].filter.empty(); }

KeyFilter TargetFilterOf(const CopySources& sources) {
  KeyFilter filter = {.patterns = sources[0].filter.patterns};
  for (const CopySource& source : sources) {
    if (source.filter.databases.empty()) return {.patterns = filter.patterns};
    for (const int db : source.filter.databases) filter.databases.insert(source.TargetDatabaseOf(db));
  }
  return filter;
}

}  // namespace tessera::tools
