// A set of rights: some commands on some keys, channels and databases. A user
// has one of its own, and others between parentheses; a request is allowed when
// one of them allows all of it.
//
// Command rules are also kept as text, each until a later one overrides it. ACL LIST and files show this normal form,
// and applying it gives the same permissions again.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/acl/command_numbers.h"
#include "server/acl/request.h"
#include "server/acl/verdict.h"

namespace tessera::acl {

class Selector {
 public:
  // Nothing is allowed but, if `all_channels`, to listen and to publish.
  Selector(const CommandNumbers& commands, bool all_channels) : commands_(&commands), all_channels_(all_channels) {
    ClearCommands(false);
  }

  // Why the rule is refused; empty = it applies from now on.
  std::string_view Apply(std::string_view rule);

  Verdict Judge(Request& request) const;
  bool AllowsCommand(const Request& request) const;
  bool AllowsChannel(std::string_view name, bool is_pattern) const;
  bool AllowsDatabase(int db) const;
  bool ReadsKey(int db, std::string_view name) const;
  bool ReadsEveryKey() const;
  bool AllowsAll() const { return all_commands_ && rules_.empty() && all_keys_ && all_channels_ && all_databases_; }

  // In normal form.
  std::string CommandsText() const;   // "-@all +get"
  std::string KeysText() const;       // "~a* %R~b*"
  std::string ChannelsText() const;   // "&a*"
  std::string DatabasesText() const;  // "db=0,1"; empty: all
  std::string Text() const;           // all of them, as in a file

 private:
  struct KeyPattern {
    std::string text;
    uint8_t access;
    bool is_prefix;  // and an asterisk, as most are: compared without looking for other signs each time
  };
  using Numbers = std::map<size_t, std::vector<std::string>>;

  // Internal commands show any key or stop other clients, so a rule such as +cluster or +@read is not enough. A rule
  // must name the command, or the user must be able to replicate all data anyway.
  bool AllowsInternalCommand(size_t command) const;
  bool AllowsKey(std::string_view name, uint8_t access) const;
  std::string_view ApplyRule(std::string_view word, bool& known);
  std::string_view AddKeys(std::string_view pattern, uint8_t access);
  std::string_view AddKeysByAccess(std::string_view rule);
  std::string_view AddChannels(std::string_view pattern);
  std::string_view SetDatabases(std::string_view list);
  std::string_view SetCommands(bool allow, std::string_view name);
  std::string_view AllowFirstArgument(std::string_view name);
  void ClearCommands(bool allow);
  void Set(size_t first, size_t end, bool allow);
  void Remember(bool allow, std::string_view name);

  const CommandNumbers* commands_;
  std::vector<bool> allowed_;  // by number
  Numbers first_arguments_;    // of commands that are allowed with these only
  bool all_commands_ = false;  // what rules_ begins from
  std::vector<std::string> rules_;
  bool all_keys_ = false;
  bool refuses_key_patterns_ = false;  // after "~*" or "allkeys", but not after "%RW~*", as in Redis
  std::vector<KeyPattern> keys_;
  bool all_channels_;
  std::vector<std::string> channels_;
  bool all_databases_ = true;
  std::vector<int64_t> databases_;  // in order
};

}  // namespace tessera::acl
