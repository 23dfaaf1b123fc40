// The parts of a backup that are not keys: function libraries, search indexes and their dictionaries. Every shard's
// file has its own copy of them, so the first definition of each name counts.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "persistence/rdb/rdb_reader.h"
#include "protocol/error.h"
#include "server/config/config.h"
#include "server/tools/restore/key_encoder.h"

namespace tessera::tools {

class Definitions {
 public:
  explicit Definitions(const config::Config& config) : config_(config) {}

  // Ignores the records that hold no definition.
  Error Add(const persistence::RdbRecord& record);

  // For every primary.
  std::vector<Command> FunctionCommands() const;
  // For one primary, which passes them on to the others.
  std::vector<Command> SearchCommands() const;
  // All definitions, for COPY-APPLY on every primary. They replace those of the same names.
  std::vector<Command> ReplacingCommands() const;
  size_t size() const { return libraries_.size() + indexes_.size() + dictionaries_.size(); }
  size_t libraries() const { return libraries_.size(); }
  size_t indexes() const { return indexes_.size(); }
  const std::set<std::string>& prefixes() const { return prefixes_; }  // of the indexes
  // Such as `the search index "books"`, for one of the commands above.
  static std::string SubjectOf(const Command& command);

  // The subjects of which the files have several versions.
  const std::set<std::string>& differing() const { return differing_; }
  // The reasons why some definitions in the files of Redis are left out.
  const std::set<std::string>& unreadable() const { return unreadable_; }

 private:
  Error AddItem(std::string_view section, std::string_view item);
  Error AddIndex(std::string_view encoded);
  Error AddModuleData(const persistence::RdbRecord& record);

  const config::Config& config_;
  std::map<std::string, std::string> libraries_, schemas_;
  std::map<std::string, std::vector<Command>> indexes_;
  std::map<std::string, std::set<std::string>> dictionaries_;
  std::set<std::string> prefixes_, differing_, unreadable_;
};

}  // namespace tessera::tools
