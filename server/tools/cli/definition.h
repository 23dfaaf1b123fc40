// The definitions of the commands and their options. Parsing, help, suggestions and shell completion all come from
// them. Each folder defines its commands in its commands.cc.
#pragma once

#include <functional>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "server/tools/arguments.h"
#include "server/tools/report.h"

namespace tessera::tools {

inline constexpr const char* kProgramName = "tessera-cluster";

struct OptionDefinition {
  std::vector<std::string_view> Spellings() const;

  std::string names;                                   // "-u,--address"
  std::string value_name;                              // empty for a flag
  std::string help;                                    // empty for a spelling that is accepted, but not listed
  std::function<Error(const std::string& value)> set;  // called each time that the option is given
  std::string heading = "Options";
  std::string needs = {};  // another option
};
using OptionList = std::vector<OptionDefinition>;

struct CommandDefinition {
  std::string FullName() const { return std::string(kProgramName) + " " + name; }

  const char* name;
  const char* heading;   // in the list of commands
  const char* operands;  // as the help shows them; empty if it takes none
  const char* summary;
  const char* examples;
  OptionList (*options)(Arguments& arguments);  // they write into `arguments`
  Exit (*run)(Arguments& arguments, Report& report);
  bool passes_options_on = false;  // unknown options and their values are operands
};

// In the order of the help.
const std::vector<const CommandDefinition*>& AllToolCommands();

// ---- the kinds of options

OptionDefinition FlagOption(std::string names, bool& field, std::string help);
OptionDefinition TextOption(std::string names, std::string value_name, std::string& field, std::string help);
OptionDefinition NumberOption(std::string names, int& field, int min, int max, std::string help);
OptionDefinition DurationOption(std::string names, int64_t& field_ms, std::string help);
// A duration, or a number of seconds.
OptionDefinition SecondsOption(std::string names, int& field_s, std::string help);

OptionList Joined(std::initializer_list<OptionList> lists);
OptionList Under(const std::string& heading, OptionList options);
OptionList Needing(const std::string& option, OptionList options);
OptionList Unlisted(OptionList options);

inline Exit UsageError(Error error) { return {kExitUsage, std::move(error)}; }
// Such as redis-cli's options for a password, which no command takes.
bool IsPasswordOption(std::string_view name);
// An argument as an error may show it. It could be a URL with a password.
std::string Shown(std::string_view argument);
// For an error that may quote a misplaced URL as the name of a file or a host.
std::string WithoutPasswords(std::string text, const std::vector<std::string>& arguments);

}  // namespace tessera::tools
