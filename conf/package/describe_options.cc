// describe_options man|words <TEMPLATE >PAGE: copies its input and puts the server's options where it says @OPTIONS@:
// as entries of a manual page, or as lines of a name and its possible values, for completion.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <iostream>
#include <string>
#include <string_view>

#include "server/config/option_help.h"

namespace {

using tessera::config::Option;

// To roff a backslash begins a command and a plain hyphen may become a dash.
std::string Roff(std::string_view text) {
  std::string escaped;
  for (const char c : text) {
    if (c == '\\')
      escaped += "\\e";
    else if (c == '-')
      escaped += "\\-";
    else
      escaped += c;
  }
  return escaped;
}

std::string ManEntry(const Option& option) {
  return fmt::format(".TP\n\\fB{}\\fR {}\n{}\n.br\n({})\n", Roff(option.name), Roff(ValueSyntax(option)),
                     Roff(FullDescription(option)), Roff(UsageNotes(option)));
}

std::string Words(const Option& option) {
  return fmt::format("{} {}\n", option.name, fmt::join(ChoiceNames(option), " "));
}

}  // namespace

int main(int argc, char** argv) {
  const std::string_view form = argc == 2 ? argv[1] : "";
  if (form != "man" && form != "words") {
    fmt::print(stderr, "usage: describe_options man|words <TEMPLATE >PAGE\n");
    return 2;
  }
  for (std::string line; std::getline(std::cin, line);) {
    if (line != "@OPTIONS@") {
      fmt::print("{}\n", line);
      continue;
    }
    for (const Option& option : tessera::config::AllOptions()) {
      if (form == "man" && !option.heading.empty()) fmt::print(".SS {}\n", Roff(option.heading));
      if ((option.flags & tessera::config::kHidden) == 0)
        fmt::print("{}", form == "man" ? ManEntry(option) : Words(option));
    }
  }
}
