#include "server/config/config_file.h"

#include <fmt/ranges.h>
#include <glob.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <map>

#include <fmt/format.h>

#include "protocol/args.h"
#include "protocol/split_args.h"
#include "server/config/option.h"
#include "server/config/special_options.h"
#include "server/config/text_file.h"
#include "server/config/variable.h"

namespace tessera::config {
namespace {

using protocol::EqualsIgnoreCase;

constexpr int kMaxIncludeDepth = 32;
constexpr std::string_view kBadDirective = "Bad directive or wrong number of arguments";

// Options that Redis and Valkey have removed. A file may still have them.
constexpr std::string_view kRemovedOptions[] = {"events-per-io-thread", "gopher-enabled", "list-max-ziplist-entries",
                                                "list-max-ziplist-value", "lua-replicate-commands"};

bool IsRemovedOption(std::string_view name) {
  return std::ranges::any_of(kRemovedOptions, [name](std::string_view known) { return EqualsIgnoreCase(known, name); });
}

// Older releases skipped these lines unread, so a file with an invalid value there must still start the server.
bool IsOfNewerServers(const Option& option) {
  return (option.flags & kListedIfSet) != 0 || option.name == "availability-zone" ||
         option.name == "hide-user-data-from-log";
}

bool IsListOfNodes(const Option& option) {
  return option.name == "cluster-seeds" || option.name == "failover-group-members";
}

// Other options refuse a line with a comment at its end. These would lose the line, or take the comment for addresses.
Words WithoutComment(const Option& option, Words values) {
  if (values.empty() || !(IsOfNewerServers(option) || option.name.ends_with("bind"))) return values;
  const auto is_comment = [](std::string_view word) { return word.starts_with('#'); };
  return {values.begin(), std::find_if(values.begin() + 1, values.end(), is_comment)};
}

bool HasWildcard(std::string_view path) { return path.find_first_of("*?[") != std::string_view::npos; }

std::vector<std::string> Expanded(const std::string& pattern) {
  std::vector<std::string> paths;
  glob_t found;
  if (::glob(pattern.c_str(), 0, nullptr, &found) == 0) {
    paths.assign(found.gl_pathv, found.gl_pathv + found.gl_pathc);
    ::globfree(&found);
  }
  return paths;
}

constexpr char kCommandLineSource[] = "command line";

class Loader {
 public:
  Loader(Options& options, const LoadHooks& hooks)
      : options_(options), config_(options.mutable_config()), hooks_(hooks) {}

  // Faults call the file `shown`.
  std::optional<LoadFault> LoadFile(const std::string& path, const std::string& shown) {
    const auto text = ReadFile(path);
    if (!text) {
      return LoadFault{
          path, 0, {}, fmt::format("Fatal error, can't open config file '{}': {}", shown, std::strerror(errno))};
    }
    newlines_ += static_cast<int>(std::count(text->begin(), text->end(), '\n'));
    return LoadText(path, *text, 1);
  }

  std::optional<LoadFault> LoadText(const std::string& source, std::string_view text, int line_number) {
    if (IsUtf16(text)) return LoadFault{source, 0, {}, std::string(kUtf16Refusal)};
    text = WithoutByteOrderMark(text);
    const Place outer = std::exchange(place_, {source, ++texts_});
    std::optional<LoadFault> fault = LoadLines(source, text, line_number);
    place_ = outer;
    return fault;
  }

  std::optional<LoadFault> LoadLines(const std::string& source, std::string_view text, int line_number) {
    for (; !text.empty(); ++line_number) {
      const std::string_view line = NextLine(text);
      place_.line = line_number;
      was_rewritten_ |= line == kRewriteSignature;
      place_.below_signature |= line == kRewriteSignature;
      if (line.empty() || line[0] == '#') continue;
      std::optional<LoadFault> nested;
      std::string reason = LoadLine(source, line, nested);
      if (nested) {
        // A file that could not even be opened is a fault of the line that names it.
        if (nested->line != 0) return nested;
        reason = nested->reason;
      }
      if (!reason.empty()) return LoadFault{source, line_number, std::string(line), reason.append(LineHint(line))};
    }
    return std::nullopt;
  }

  // What follows replaces the defaults, save points too.
  void EndDefaults() { save_seen_ = false; }

  // From here on, rename-command skips a command that is unknown or renamed already.
  void SkipMissingCommands() { skip_missing_commands_ = true; }

  // For numbering the command line's directives as if they followed the file's text.
  int NewlinesRead() const { return newlines_; }

  // What only the whole can tell: the reason to refuse it, or empty.
  std::string Check() {
    if (!config_.logfile.empty()) {
      std::filesystem::path path(config_.logfile);
      if (path.is_relative()) path = std::filesystem::path(config_.dir) / path;
      std::FILE* file = std::fopen(path.c_str(), "ae");
      if (file == nullptr) return fmt::format("Can't open the log file: {}", std::strerror(errno));
      std::fclose(file);
    }
    if (config_.cluster_enabled && !config_.replicaof_host.empty()) {
      return "replicaof directive not allowed in cluster mode";
    }
    if (const std::string_view reason = RefuseGroup(config_); !reason.empty()) return std::string(reason);
    if (const std::string_view reason = RefuseUnprotectedBus(config_); !reason.empty()) return std::string(reason);
    if (config_.target_sync_replicas != 0 && !config_.has_bus())
      return "target-sync-replicas needs a cluster or a failover group";
    if (config_.cluster_enabled) ChooseClusterDatabases();
    if (!config_.aclfile.empty() && !users_.empty())
      return "users are defined both by an ACL file (aclfile) and by 'user' lines: use only one of the two";
    if (module_option_)
      return "Module Configuration detected without loadmodule directive or no ApplyConfig call: aborting";
    return {};
  }

  std::optional<LoadFault> ChooseUsers() {
    for (const auto& [user, origin, place] : users_) {
      const bool is_deleted =
          origin == Origin::kRewritten && user.rules.size() == 1 && user.rules[0] == kDeletedUserRule;
      if (is_deleted) continue;
      if (std::string reason = hooks_.refuse_user ? hooks_.refuse_user(config_, user) : ""; !reason.empty())
        return LoadFault{place.file, place.line, place.text, std::move(reason)};
      const auto overrides = [&name = user.name](const UserDefinition& other) {
        return other.origin == Origin::kRewritten && other.user.name == name;
      };
      if (origin == Origin::kExternal) options_.NoteExternalUser(user);
      if (origin == Origin::kExternal && std::ranges::any_of(users_, overrides)) {
        Warn(fmt::format("{}: the user '{}' is ignored, because CONFIG REWRITE has saved that user in {}", place.file,
                         user.name, options_.config_file()));
      } else {
        config_.users.push_back(user);
      }
    }
    return std::nullopt;
  }

 private:
  struct Place {
    std::string source;
    int text = 0;  // counts the files and other sources, so that it differs if a file is included twice
    int line = 0;
    bool below_signature = false;
  };

  enum class Origin : uint8_t {
    kFile,       // the configuration file, above the signature of CONFIG REWRITE
    kRewritten,  // the configuration file, below that signature
    kExternal,   // an included file or a variable, which CONFIG REWRITE cannot edit
    kCommandLine,
  };
  struct UserDefinition {
    UserLine user;
    Origin origin;
    LoadFault place;
  };

  void Warn(std::string warning) const {
    if (hooks_.warn) hooks_.warn(std::move(warning));
  }

  // server/cluster/databases.h explains when clients see them.
  void ChooseClusterDatabases() {
    const int64_t usual = Config().databases;
    const bool is_fixed = places_.contains(options_.Find("cluster-databases"));
    const bool is_unusual = config_.databases != usual && config_.databases != config_.cluster_databases;
    if (is_fixed) {
      if (is_unusual) Warn("databases has no effect, because cluster-databases is set");
      config_.databases = config_.cluster_databases;
      return;
    }
    if (is_unusual && config_.proxy_port == 0)
      Warn("databases has no effect in a cluster without proxy-port: use cluster-databases");
    // CONFIG REWRITE of Redis and of earlier releases puts `databases 1` into the file of every cluster node.
    if (config_.databases == 1 && was_rewritten_) config_.databases = usual;
    config_.databases = std::min<int64_t>(config_.databases, kClusterDatabasesMax);
  }

  // Returns the reason the line is refused, or empty; a fault within an included file goes to `nested`.
  std::string LoadLine(std::string_view source, std::string_view line, std::optional<LoadFault>& nested) {
    std::vector<std::string_view> words;
    if (!protocol::SplitArgs(line, scratch_, words)) return "Unbalanced quotes in configuration line";
    if (words.empty()) return {};
    const std::string_view name = words[0];
    const Words values = Words(words).subspan(1);

    const auto noted = [&](std::string_view directive, std::string reason) {
      if (reason.empty() && hooks_.applied) hooks_.applied(source, directive);
      return reason;
    };
    if (const Option* option = options_.Find(name))
      return noted(option->name, LoadOption(*option, WithoutComment(*option, values)));
    if (IsRemovedOption(name) && !values.empty()) {
      Warn(fmt::format("{} has no effect: Redis has removed it", name));
      return {};
    }
    if (EqualsIgnoreCase(name, "include") && values.size() == 1) {
      nested = Include(std::string(values[0]));
      return {};
    }
    if (EqualsIgnoreCase(name, "rename-command") && values.size() == 2)
      return noted("rename-command", RenameCommand(values[0], values[1]));
    if (EqualsIgnoreCase(name, "user") && values.size() >= 1) return noted("user", AddUser(values, line));
    if (EqualsIgnoreCase(name, "loadmodule") && values.size() >= 1) return LoadModule(values);
    if (name.find('.') != std::string_view::npos) {
      if (values.size() != 1) return "Module config specified without value";
      module_option_ = true;
      return {};
    }
    if (EqualsIgnoreCase(name, "role"))
      return "ACL roles are not supported: give the role's rules to each of its users";
    if (EqualsIgnoreCase(name, "sentinel"))
      return "This directive is for Redis's Sentinel. Start that with --sentinel, or use a failover group: its nodes "
             "fail over by themselves and answer Sentinel clients (--failover-group, --sentinel-port)";
    return std::string(kBadDirective);
  }

  std::string LoadModule(Words words) {
    const auto known = hooks_.module_arguments ? hooks_.module_arguments(words[0]) : std::nullopt;
    // Redis Stack's own configuration loads these for all its users, and Redis has discontinued both.
    const std::string_view file = words[0].substr(words[0].rfind('/') + 1);
    if (file == "redisgears.so" || file == "redisgraph.so") {
      Warn(fmt::format("{}: the module {} is not loaded, so its commands do not exist", place_.source, file));
      return {};
    }
    if (!known) return "modules are not supported by this version, except those whose data types are built in";
    options_.NoteBuiltInModule(std::string(words[0]));
    const ModuleSettings parsed = ParseModuleArguments(*known, words.subspan(1));
    for (const std::string& warning : parsed.warnings) Warn(fmt::format("{}: {}", place_.source, warning));
    for (const ModuleSettings::Setting& setting : parsed.settings) {
      const Option& option = *options_.Find(setting.option->name);
      // As in Redis, an option's own line wins, wherever it stands.
      std::string reason = "the option is set too";
      if (places_.contains(&option) || !SetOptionFromText(config_, option, setting.value, reason))
        Warn(fmt::format("{}: the module argument for {} is ignored: {}", place_.source, option.name, reason));
      else if (hooks_.applied)
        hooks_.applied(place_.source, option.name);
    }
    return {};
  }

  // A user is defined once, except that a rewritten line overrides an external one, and yields to the command line.
  std::string AddUser(Words words, std::string_view line) {
    Origin origin = place_.below_signature ? Origin::kRewritten : Origin::kFile;
    if (place_.source != options_.config_file()) origin = Origin::kExternal;
    if (place_.source == kCommandLineSource) origin = Origin::kCommandLine;
    std::erase_if(users_, [&](const UserDefinition& other) {
      return origin == Origin::kCommandLine && other.origin == Origin::kRewritten && other.user.name == words[0];
    });
    const auto conflicts = [&](const UserDefinition& other) {
      const auto one_is = [&](Origin kind) { return origin == kind || other.origin == kind; };
      return other.user.name == words[0] && !(one_is(Origin::kRewritten) && one_is(Origin::kExternal));
    };
    if (std::ranges::any_of(users_, conflicts))
      return fmt::format(
          "Error in user declaration '{}': Duplicate user found. A user can only be defined once in config files",
          words[0]);
    users_.push_back({{std::string(words[0]), {words.begin() + 1, words.end()}},
                      origin,
                      {place_.source, place_.line, std::string(line), {}}});
    return {};
  }

  std::string LoadOption(const Option& option, Words values) {
    std::string reason;
    const bool multi = (option.flags & kMultiWord) != 0;
    // Several `save` lines add up; the first replaces the defaults.
    std::vector<SavePoint> earlier;
    const bool is_save = option.name == "save";
    if (is_save && save_seen_) earlier = config_.save;
    // Several words may come as one, in quotes or from the command line.
    std::string text;
    std::vector<std::string_view> words;
    if (multi && values.size() == 1 && !values[0].empty() && protocol::SplitArgs(values[0], text, words))
      values = words;
    const std::string before = OptionText(config_, option);
    const bool good = multi && values.size() == 1 && values[0].empty() ? SetOptionFromText(config_, option, "", reason)
                                                                       : SetOption(config_, option, values, reason);
    // Older releases started with such a line. Showing the data because of a typo would be the worse guess.
    if (!good && option.name == "hide-user-data-from-log" && !values.empty()) {
      config_.hide_user_data_from_log = true;
      Warn(fmt::format("{}, line {}: {} is taken as yes: {}", place_.source, place_.line, option.name, reason));
      return {};
    }
    if (!good && IsOfNewerServers(option) && (option.flags & kStrict) == 0 && !values.empty()) {
      options_.NoteInvalid(option.name);
      Warn(fmt::format("{}, line {}: {} is ignored: {}", place_.source, place_.line, option.name, reason));
      return {};
    }
    if (!good) return reason.empty() ? std::string(kBadDirective) : reason;
    config_.states_persistence |= option.StatesPersistence();
    if (is_save) {
      save_seen_ = true;
      if (!config_.save.empty()) config_.save.insert(config_.save.begin(), earlier.begin(), earlier.end());
    }
    options_.NoteStated(option);
    const Place last = std::exchange(places_[&option], place_);
    if (last.text != 0 && !is_save && option.name != "client-output-buffer-limit") FollowUp(option, last, before);
    return {};
  }

  // The option had the value `before` from an earlier line. To override another source is normal, as the command line
  // and CONFIG REWRITE do.
  void FollowUp(const Option& option, const Place& last, const std::string& before) {
    const std::string now = OptionText(config_, option);
    if (now == before) return;
    if (!IsListOfNodes(option)) {
      if (last.text == place_.text)
        Warn(fmt::format("{}: {} is set twice, and line {} replaces line {}", place_.source, option.name, place_.line,
                         last.line));
    } else if (last.text != place_.text) {
      Warn(fmt::format("{} in {} replaces the list in {}", option.name, place_.source, last.source));
    } else if (!now.empty()) {
      std::vector<std::string> nodes = SplitList(before);
      for (const std::string& node : SplitList(now))
        if (std::ranges::find(nodes, node) == nodes.end()) nodes.push_back(node);
      option.set_text(config_, fmt::format("{}", fmt::join(nodes, " ")));
    }
  }

  std::string RenameCommand(std::string_view from, std::string_view to) {
    const auto renamed = [this](std::string_view name) {
      return std::any_of(config_.rename_commands.begin(), config_.rename_commands.end(),
                         [name](const auto& entry) { return EqualsIgnoreCase(entry.first, name); });
    };
    const auto taken = [this](std::string_view name) {
      return std::any_of(config_.rename_commands.begin(), config_.rename_commands.end(),
                         [name](const auto& entry) { return EqualsIgnoreCase(entry.second, name); });
    };
    if (renamed(from) || (hooks_.is_command && !hooks_.is_command(from)))
      return skip_missing_commands_ ? "" : "No such command in rename-command";
    if (!to.empty() && (taken(to) || (hooks_.is_command && hooks_.is_command(to) && !renamed(to)))) {
      return "Target command name already exists";
    }
    config_.rename_commands.emplace_back(from, to);
    return {};
  }

  std::optional<LoadFault> Include(const std::string& path) {
    if (depth_ == kMaxIncludeDepth) return LoadFault{path, 0, {}, "Too many nested includes"};
    // Relative paths start from `dir` as far as it is known by now, because Redis has changed to it by then.
    std::string full = path;
    if (!path.empty() && path[0] != '/') full = (std::filesystem::path(config_.dir) / path).string();
    std::string outer_scratch;
    outer_scratch.swap(scratch_);
    ++depth_;
    const int newlines = newlines_;
    std::optional<LoadFault> fault;
    if (HasWildcard(full)) {
      const std::vector<std::string> matches = Expanded(full);
      if (matches.empty()) Warn(fmt::format("include {} matches no file", path));
      for (const std::string& match : matches) {
        fault = LoadFile(match, match);
        if (fault) break;
      }
    } else {
      fault = LoadFile(full, path);
    }
    newlines_ = newlines;
    --depth_;
    scratch_.swap(outer_scratch);
    return fault;
  }

  Options& options_;
  Config& config_;
  const LoadHooks& hooks_;
  std::string scratch_;
  Place place_;                            // of the current line
  std::map<const Option*, Place> places_;  // of each option's last line
  int texts_ = 0;
  int newlines_ = 0;
  int depth_ = 0;
  bool save_seen_ = false;
  bool was_rewritten_ = false;
  bool skip_missing_commands_ = false;
  std::vector<UserDefinition> users_;
  bool module_option_ = false;
};

}  // namespace

CommandLine ParseCommandLine(std::span<const std::string_view> args) {
  CommandLine result;
  size_t i = 0;
  if (!args.empty() && !args[0].empty() && args[0][0] != '-') {
    result.file = args[0];
    i = 1;
  }
  const auto is_option = [](std::string_view arg) { return arg.substr(0, 2) == "--"; };
  bool value_awaited = false;
  for (; i < args.size(); ++i) {
    const std::string_view arg = args[i];
    const bool last = i + 1 == args.size();
    if (arg == "-" && (i == 0 || last)) {
      result.from_stdin = true;
    } else if (!value_awaited && is_option(arg)) {
      if (!result.directives.empty()) result.directives += '\n';
      result.directives += arg.substr(2);
      result.directives += ' ';
      // "--port 6380" in one argument brings its value along. A bare --save stands for --save "".
      const auto words = protocol::SplitArgs(arg);
      value_awaited = words && words->size() == 1;
      if (value_awaited && EqualsIgnoreCase(arg, "--save") && (last || is_option(args[i + 1]))) {
        result.directives += "\"\"";
        value_awaited = false;
      }
    } else {
      result.directives += protocol::Quoted(arg);
      result.directives += ' ';
      value_awaited = false;
    }
  }
  return result;
}

std::string LoadFault::Message(std::string_view server_and_version) const {
  std::string out = fmt::format("\n*** FATAL CONFIG FILE ERROR ({}) ***\n", server_and_version);
  if (line != 0) out += fmt::format("Reading the configuration file, at line {}\n>>> '{}'\n", line, text);
  out += reason + "\n";
  if (!file.empty()) out += fmt::format("File: {}\n", file);
  return out;
}

std::optional<LoadFault> LoadConfig(Options& options, const CommandLine& command_line, const LoadHooks& hooks) {
  Loader loader(options, hooks);
  std::optional<LoadFault> fault;
  std::vector<Directives> defaults = command_line.variables;
  defaults.push_back({"TESSERA_DEFAULTS", command_line.defaults});
  defaults.insert(defaults.end(), command_line.before_file.begin(), command_line.before_file.end());
  for (const auto& [source, text] : defaults) {
    if ((fault = loader.LoadText(source, text, 1))) return fault;
    loader.EndDefaults();
  }
  options.KeepAsDefaults();
  if (!command_line.file.empty()) {
    std::error_code error;
    const std::string path = std::filesystem::absolute(command_line.file, error).lexically_normal().string();
    options.set_config_file(path);
    if ((fault = loader.LoadFile(path, path))) return fault;
  }
  options.NoteEndOfFile();
  int newlines = loader.NewlinesRead();
  if (command_line.from_stdin && hooks.read_stdin) {
    const std::string text = hooks.read_stdin();
    if ((fault = loader.LoadText("standard input", text, 1))) return fault;
    newlines += static_cast<int>(std::count(text.begin(), text.end(), '\n'));
  }
  if ((fault = loader.LoadText(kCommandLineSource, command_line.directives, newlines + 2))) return fault;
  for (const auto& [source, text] : command_line.after_arguments)
    if ((fault = loader.LoadText(source, text, 1))) return fault;
  loader.SkipMissingCommands();
  if ((fault = loader.LoadText(command_line.disabled_commands.source, command_line.disabled_commands.text, 1)))
    return fault;
  if (hooks.only_read) return std::nullopt;
  if (std::string reason = loader.Check(); !reason.empty()) {
    return LoadFault{options.config_file(), 0, {}, std::move(reason)};
  }
  return loader.ChooseUsers();
}

}  // namespace tessera::config
