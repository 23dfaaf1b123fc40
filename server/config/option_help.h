// Describes options for people. --help, the man page and docs/reference/options.md all take their text from here.
// Pure functions of the option table.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/config/option.h"

namespace tessera::config {

// The words that the option accepts. Empty if it takes a number or free text.
std::vector<std::string_view> ChoiceNames(const Option& option);

// For example "yes | no", "0 to 65535" or "bytes".
std::string ValueSyntax(const Option& option);

// Whether CONFIG SET can change the option: "run time", "run time, protected" or "startup only". For an option that
// is accepted and ignored: "no effect".
std::string_view Changeability(const Option& option);
// The description, followed by the reason if the option is ignored.
std::string FullDescription(const Option& option);

// The default, the changeability and the alias in one line.
std::string UsageNotes(const Option& option);

// The list of options that --help prints. Hidden options are left out.
std::string OptionsHelp(std::span<const Option> options = AllOptions());

}  // namespace tessera::config
