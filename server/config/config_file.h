// From redis.conf and redis-server's command line to a Config.
//   server [file | -] [--option value ...]
// A file is lines of "option word ..." with the quoting of split_args.h; '#' begins a comment line; "include path" may
// have wildcards and reads the file in that place. Later lines win, except in
// the lists of save points and of nodes. "-" reads standard input behind the file. What
// follows "--" on the command line is read as if appended to the file: an option takes the next word whatever it is,
// then all words up to the next that begins with "--".
// An image or unit may have defaults of its own: lines of the same form in the environment variable TESSERA_DEFAULTS,
// read before the file. The other variables (environment.h) add their lines in the places that CommandLine shows.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/config/module_arguments.h"
#include "server/config/options.h"

namespace tessera::config {

// Lines as in a file, and the name of their origin for messages.
struct Directives {
  std::string source;
  std::string text;
};

// In the order of loading. ParseCommandLine fills `file`, `from_stdin` and `directives`, and Environment the others.
struct CommandLine {
  std::vector<Directives> variables;
  std::string defaults;  // TESSERA_DEFAULTS
  std::vector<Directives> before_file;
  std::string file;  // as given, empty if none
  bool from_stdin = false;
  std::string directives;  // a line per option, as in a file
  std::vector<Directives> after_arguments;
  Directives disabled_commands;  // rename-command lines; one for a command that is renamed already is skipped
};

// `args` without the program's name and without what only prints something (--version, --help).
CommandLine ParseCommandLine(std::span<const std::string_view> args);

// Why the configuration cannot be used.
struct LoadFault {
  std::string file;  // path, "standard input" or "command line"
  int line = 0;      // 0: none in particular
  std::string text;  // the line
  std::string reason;

  // The lines Redis prints, with our name and version, and the file besides.
  std::string Message(std::string_view server_and_version) const;
};

struct LoadHooks {
  // All of standard input; called at most once.
  std::function<std::string()> read_stdin;
  // Whether there is a command of this name; without it rename-command takes any name.
  std::function<bool(std::string_view)> is_command;
  // The arguments that a `loadmodule` line with this path takes. Nothing if the module is not built in.
  std::function<std::optional<std::vector<ModuleArgument>>(std::string_view)> module_arguments;
  // Why a `user` line is refused, or nothing; asked when the rest of the configuration is known.
  std::function<std::string(const Config&, const UserLine&)> refuse_user;
  // Called for each line that was applied, with an option's primary name.
  std::function<void(std::string_view source, std::string_view directive)> applied;
  // Called for each line that has no effect, or another than it seems to have.
  std::function<void(std::string warning)> warn;
  // Skips the checks of the whole configuration, which create the log file.
  bool only_read = false;
};

// Applies the whole of it to `options`, and remembers the file's absolute path there. On a fault some options have
// already changed: the caller gives up.
std::optional<LoadFault> LoadConfig(Options& options, const CommandLine& command_line, const LoadHooks& hooks);

}  // namespace tessera::config
