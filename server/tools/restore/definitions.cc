#include "server/tools/restore/definitions.h"

#include <fmt/format.h>

#include <optional>

#include "cluster/base/text.h"
#include "protocol/args.h"
#include "protocol/split_args.h"
#include "server/all_types.h"
#include "server/durability/rdb_applier.h"
#include "server/durability/snapshot_job.h"
#include "server/search/cluster/definitions.h"
#include "server/search/indexes/catalog.h"
#include "server/search/indexes/dictionaries.h"

namespace tessera::tools {
namespace {

// From the first line: "#!lua name=NAME".
std::string LibraryName(std::string_view code) {
  constexpr std::string_view kName = "name=";
  for (const std::string& word : protocol::SplitArgs(code.substr(0, code.find('\n'))).value_or(Command()))
    if (protocol::EqualsIgnoreCase(std::string_view(word).substr(0, kName.size()), kName))
      return word.substr(kName.size());
  return {};
}

}  // namespace

Error Definitions::Add(const persistence::RdbRecord& record) {
  using Kind = persistence::RdbRecord::Kind;
  if (record.kind == Kind::kFunction &&
      libraries_.emplace(LibraryName(record.value), record.value).first->second != record.value)
    differing_.insert(SubjectOf({"FUNCTION", std::string(record.value)}));
  if (record.kind == Kind::kFunction && !protocol::EqualsIgnoreCase(record.value.substr(0, 5), "#!lua"))
    return fmt::format("the function library {} is not written in Lua", protocol::Quoted(LibraryName(record.value)));
  if (record.kind == Kind::kModuleAux) return AddModuleData(record);
  if (record.kind == Kind::kAux && record.name.starts_with(kSectionAuxPrefix))
    return AddItem(record.name.substr(kSectionAuxPrefix.size()), record.value);
  return {};
}

// The server's loader converts Redis's index definitions into items of a section, and logs what it skips.
Error Definitions::AddModuleData(const persistence::RdbRecord& record) {
  store::Keyspace keyspace({.databases = 1});
  LoadPace pace(config_);
  RdbApplier applier(config_, AllTypes(), keyspace, pace, PresentKeys::kRefuse);
  applier.Begin({.name = "RDB file"});
  LoadedRecord loaded{record};
  if (Error error = applier.Apply(loaded, 0)) return error;
  if (const std::string& reason = applier.loaded().skipped_definitions; !reason.empty())
    unreadable_.insert(fmt::format("some search definitions ({}) cannot be restored: {}", record.name, reason));
  for (const auto& [name, section] : keyspace.sections())
    for (const std::string& item : section.items())
      if (Error error = AddItem(name, item)) return error;
  return {};
}

// The other sections are a cluster's own records, which the target keeps for itself.
Error Definitions::AddItem(std::string_view section, std::string_view item) {
  if (section == search::kIndexesSection) return AddIndex(item);
  if (section != search::kDictionariesSection) return {};
  // See Dictionaries::EntryFor.
  const size_t colon = item.find(':');
  size_t length = 0;
  if (colon == item.npos || !cluster::ParseNumber(item.substr(0, colon), length) || length >= item.size() - colon)
    return "a search dictionary is damaged";
  dictionaries_[std::string(item.substr(colon + 1, length))].emplace(item.substr(colon + 1 + length));
  return {};
}

Error Definitions::AddIndex(std::string_view encoded) {
  search::Schema schema;
  if (const std::string error = search::DecodeSchema(encoded, schema); !error.empty())
    return "the definition of a search index cannot be read: " + error;
  std::vector<Command> commands = {search::CreateArguments(schema)};
  commands[0].insert(commands[0].begin(), "FT.CREATE");
  for (const std::string& alias : schema.aliases) commands.push_back({"FT.ALIASUPDATE", alias, schema.name});
  for (const auto& [term, groups] : schema.synonyms)
    for (const std::string& group : groups) commands.push_back({"FT.SYNUPDATE", schema.name, group, term});
  if (indexes_.emplace(schema.name, commands).first->second != commands) differing_.insert(SubjectOf(commands[0]));
  schemas_.emplace(schema.name, search::EncodeSchema(schema));
  prefixes_.insert(schema.prefixes.begin(), schema.prefixes.end());
  return {};
}

std::string Definitions::SubjectOf(const Command& command) {
  if (command[0] == "FUNCTION") return "the function library " + protocol::Quoted(LibraryName(command.back()));
  if (command[0] == "FT.DICTADD") return "the search dictionary " + protocol::Quoted(command[1]);
  return "the search index " + protocol::Quoted(command[command[0] == "FT.ALIASUPDATE" ? 2 : 1]);
}

std::vector<Command> Definitions::FunctionCommands() const {
  std::vector<Command> commands;
  for (const auto& [name, code] : libraries_) commands.push_back({"FUNCTION", "LOAD", "REPLACE", code});
  return commands;
}

std::vector<Command> Definitions::SearchCommands() const {
  constexpr size_t kWordsPerCommand = 1000;
  std::vector<Command> commands;
  for (const auto& [name, index] : indexes_) commands.insert(commands.end(), index.begin(), index.end());
  for (const auto& [name, words] : dictionaries_) {
    size_t count = 0;
    for (const std::string& word : words) {
      if (count++ % kWordsPerCommand == 0) commands.push_back({"FT.DICTADD", name});
      commands.back().push_back(word);
    }
  }
  return commands;
}

std::vector<Command> Definitions::ReplacingCommands() const {
  std::vector<Command> commands = FunctionCommands();
  for (const auto& [name, schema] : schemas_)
    commands.push_back({"FT._APPLY", search::kIndexLetter + name, "0", schema, "KEEP"});
  for (Command& command : SearchCommands())
    if (command[0] == "FT.DICTADD") commands.push_back(std::move(command));
  return commands;
}

}  // namespace tessera::tools
