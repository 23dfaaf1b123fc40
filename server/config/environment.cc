#include "server/config/environment.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include "protocol/args.h"
#include "protocol/split_args.h"
#include "server/config/container.h"
#include "server/config/option.h"
#include "server/config/text_file.h"

namespace tessera::config {
namespace {

// Bitnami's images write the variables into these files, so the variables override them.
constexpr std::string_view kTemplateFiles[] = {"/opt/bitnami/redis/etc/redis.conf",
                                               "/opt/bitnami/valkey/etc/valkey.conf"};
// Other images read these files by default. Of the main files only the first that exists is read.
constexpr std::string_view kMainFiles[] = {"/opt/bitnami/redis/mounted-etc/redis.conf",
                                           "/opt/bitnami/valkey/mounted-etc/valkey.conf", kTemplateFiles[0],
                                           kTemplateFiles[1], "/redis-stack.conf"};
constexpr std::string_view kOverrideFiles[] = {"/opt/bitnami/redis/mounted-etc/overrides.conf",
                                               "/opt/bitnami/valkey/mounted-etc/overrides.conf"};

std::string ValueOfVariable(const std::string& name) {
  const char* value = std::getenv(name.c_str());
  return value == nullptr ? "" : value;
}

// A container's clients are not local, and the pods of Kubernetes may even have public addresses. `docker stop` kills
// after ten seconds.
std::string ImageDefaults() {
  return fmt::format("protected-mode {}\nshutdown-timeout 7",
                     ValueOfVariable("KUBERNETES_SERVICE_HOST").empty() ? "auto" : "no");
}

std::vector<std::string> NamesOfSetVariables() {
  std::vector<std::string> names;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    if (const size_t equals = text.find('='); equals != std::string_view::npos && equals + 1 < text.size())
      names.emplace_back(text.substr(0, equals));
  }
  return names;
}

// The first one wins if several are set.
std::vector<std::string> SpellingsOf(const Variable& variable) {
  std::vector<std::string> names;
  for (const std::string_view name : {variable.name, variable.alias}) {
    if (name.starts_with('*')) {
      for (const std::string_view prefix : {"REDIS", "VALKEY"})
        names.push_back(std::string(prefix).append(name.substr(1)));
    } else if (!name.empty()) {
      names.emplace_back(name);
    }
  }
  return names;
}

bool IsMountedFile(std::string_view path) {
  std::error_code error;
  return std::filesystem::is_regular_file(path, error);
}

// The directive with its value, unless that is a secret.
std::string DirectiveForLog(const Config& config, const std::string& directive) {
  const Option* option = FindOption(directive);
  if (option == nullptr || (option->flags & kSensitive) != 0) return directive;
  return fmt::format("{} {}", directive, FileWord(OptionText(config, *option)));
}

bool HoldsArguments(const Variable& variable) {
  return variable.name == "REDIS_ARGS" || variable.name.ends_with("_EXTRA_FLAGS");
}

CommandLine ParseArguments(const std::vector<std::string>& words) {
  return ParseCommandLine(std::vector<std::string_view>(words.begin(), words.end()));
}

bool ContainsLines(const std::string& text, const std::string& lines) {
  return ("\n" + text + "\n").find("\n" + lines + "\n") != std::string::npos;
}

// Leaves out the directives that must not come twice, such as `user` and `rename-command`.
std::string OnlyOptions(std::string_view directives) {
  std::string options;
  for (const std::string& line : SplitList(directives, "\n"))
    if (FindOption(line.substr(0, line.find(' '))) != nullptr) options += line + "\n";
  return options;
}

// The loader skips a name that is no command, so that name is missing among the renamed commands.
std::vector<std::string> UnknownCommandWarnings(const Directives& disabled, const Config& config) {
  std::vector<std::string> warnings;
  for (const std::string& line : SplitList(disabled.text, "\n")) {
    const auto words = protocol::SplitArgs(line);
    if (!words) continue;
    const std::string& name = words->at(1);
    const auto has_name = [&name](const auto& renamed) { return protocol::EqualsIgnoreCase(renamed.first, name); };
    if (std::ranges::none_of(config.rename_commands, has_name))
      warnings.push_back(fmt::format("{} does not disable {}: it is not a built-in command", disabled.source, name));
  }
  return warnings;
}

}  // namespace

Environment::Environment() : in_image_(IsInImage()) {
  const bool under_operator = !ValueOfVariable("SETUP_MODE").empty();
  for (const Variable& variable : AllVariables()) {
    if (!in_image_ && (variable.flags & kOutsideImageToo) == 0) continue;
    if (!under_operator && (variable.flags & kOperatorOnly) != 0) continue;
    if (auto assignment = Read(variable)) assignments_[variable.name] = std::move(*assignment);
  }
  for (const Variable& variable : AllVariables()) {
    const auto found = assignments_.find(variable.name);
    if (found == assignments_.end()) continue;
    const VariableContext context{found->second.name, found->second.value, assignments_, effects_};
    if (const std::string_view reason = variable.unless == nullptr ? "" : variable.unless(context); !reason.empty()) {
      context.Ignore(reason);
    } else if (variable.apply != nullptr) {
      variable.apply(context);
    } else if (!variable.option.empty()) {
      context.Set(variable.option, context.value);
    }
  }
}

std::optional<Assignment> Environment::Read(const Variable& variable) {
  const bool has_file_form = (variable.flags & kHasFileForm) != 0 || variable.name.starts_with('*');
  std::optional<Assignment> first;
  for (const std::string& name : SpellingsOf(variable)) {
    for (const bool from_file : {true, false}) {
      if (from_file && !has_file_form) continue;
      auto assignment = ReadOne(variable, from_file ? name + "_FILE" : name, from_file);
      if (!first) {
        first = std::move(assignment);
      } else if (assignment && assignment->value != first->value) {
        effects_.warnings.push_back(fmt::format("{} is ignored: {} is set too", assignment->name, first->name));
      }
    }
  }
  return first;
}

std::optional<Assignment> Environment::ReadOne(const Variable& variable, const std::string& name, bool from_file) {
  std::string value = ValueOfVariable(name);
  if (value.empty()) return std::nullopt;
  const auto ignore = [&](std::string_view reason) {
    effects_.warnings.push_back(fmt::format("{} is ignored: {}", name, reason));
    return std::nullopt;
  };
  const bool is_password = (variable.flags & kServerPassword) != 0;
  if (is_password && (in_image_ || from_file)) {
    // With TESSERA_USER, Tessera's variable holds the password of that user, and does not apply to `default`.
    const std::string user = name.starts_with("TESSERA") ? ValueOfVariable("TESSERA_USER") : "";
    if (user.empty() || user == "default") effects_.need_password.push_back(name);
  }
  if (from_file) {
    const std::string path = value;
    std::error_code error;
    paths_[name] = std::filesystem::absolute(path, error);  // the server changes its directory
    const auto text = ReadFile(path);
    const char* reason = text ? "" : std::strerror(errno);
    value = text ? SecretIn(*text) : "";
    const bool is_secret = name.find("PASS") != name.npos || name.find("SECRET") != name.npos;
    if (const std::string_view flaw = text && is_secret ? SecretFlaw(*text) : ""; !flaw.empty())
      effects_.warnings.push_back(fmt::format("Check the file {} of {}: {}", path, name, flaw));
    // The file would have set requirepass, whichever user the password belongs to.
    if (is_password && value.empty()) effects_.need_password.push_back(name);
    if (!text && HoldsArguments(variable)) {
      // The arguments may set a password or the data directory.
      effects_.error = fmt::format("{} is set, but the server cannot read {}: {}", name, path, reason);
      return std::nullopt;
    }
    if (value.empty() && variable.option == "cluster-join-secret") {
      // Without the secret, the node would admit any other.
      effects_.error = fmt::format("{} is set, but the server cannot read a secret from {}: {}", name, path,
                                   text ? "it is empty" : reason);
      return std::nullopt;
    }
    if (!text) return ignore(fmt::format("cannot read {}: {}", path, reason));
    files_read_.push_back(path);
    if (value.empty()) return ignore(fmt::format("{} is empty", path));
  } else if (value.ends_with('\n') && !HoldsArguments(variable)) {
    effects_.warnings.push_back(fmt::format("{} ends with a line break, which is part of its value", name));
  }
  if ((variable.flags & kPortNumber) != 0 && value.find_first_not_of("0123456789") != std::string::npos)
    return value.find("://") == std::string::npos ? ignore("it is not a port number") : std::nullopt;
  if ((variable.flags & kSwitch) != 0) {
    const auto on = ParseSwitch(value);
    if (!on) return ignore("it is neither yes nor no");
    value = *on ? "yes" : "no";
  }
  return Assignment{name, std::move(value)};
}

std::string Environment::AddTo(CommandLine& command_line) {
  if (!effects_.error.empty()) return effects_.error;
  command_line.defaults = ValueOfVariable("TESSERA_DEFAULTS");
  if (in_image_) {
    volumes_ = MountedVolumes();
    for (const Assignment& variable : effects_.last_arguments)
      AddArguments(variable, command_line, command_line.after_arguments);
    AddMountedFiles(command_line);
    for (const Assignment& variable : effects_.arguments)
      AddArguments(variable, command_line, command_line.before_file);
    if (std::string error = AddDataDirectory(command_line); !error.empty()) return error;
  }
  command_line.variables.insert(command_line.variables.end(), effects_.options.begin(), effects_.options.end());
  command_line.disabled_commands = effects_.disabled_commands;
  sources_.insert(effects_.disabled_commands.source);
  for (const Directives& directives : effects_.options) sources_.insert(directives.source);
  if (in_image_)
    command_line.variables.insert(command_line.variables.begin(), Directives{"the image's defaults", ImageDefaults()});
  return {};
}

void Environment::AddArguments(const Assignment& variable, CommandLine& command_line, std::vector<Directives>& target) {
  // Other images split at white space and know no quoting.
  const std::vector<std::string> words = SplitList(variable.value);
  const auto is_requirepass = [](std::string_view word) { return protocol::EqualsIgnoreCase(word, "--requirepass"); };
  if (std::ranges::any_of(words, is_requirepass)) effects_.need_password.push_back(variable.name);
  CommandLine parsed = ParseArguments(words);
  // A start script may have put the variable on the command line, and its shell may have interpreted the quotes.
  if (const auto unquoted = protocol::SplitArgs(variable.value)) {
    if (CommandLine passed = ParseArguments(*unquoted); ContainsLines(command_line.directives, passed.directives))
      parsed = std::move(passed);
  }
  if (command_line.file.empty()) command_line.file = parsed.file;
  if (!parsed.file.empty() && parsed.file != command_line.file) {
    effects_.warnings.push_back(fmt::format(
        "The first word of {} is ignored: it is no option, and a configuration file is named already", variable.name));
  }
  if (ContainsLines(command_line.directives, parsed.directives)) {
    // Arguments that are read after the command line must still override its later options.
    const bool read_last = &target == &command_line.after_arguments;
    if (!read_last || ("\n" + command_line.directives).ends_with("\n" + parsed.directives)) return;
    parsed.directives = OnlyOptions(parsed.directives);
  }
  target.push_back({variable.name, parsed.directives});
  sources_.insert(variable.name);
}

void Environment::AddMountedFiles(CommandLine& command_line) {
  std::vector<std::string> paths;
  const auto* main_file = std::ranges::find_if(kMainFiles, IsMountedFile);
  has_mounted_main_file_ = main_file != std::end(kMainFiles);
  if (has_mounted_main_file_) paths.emplace_back(*main_file);
  if (!assignments_.contains("*_OVERRIDES_FILE")) paths.insert(paths.end(), kOverrideFiles, std::end(kOverrideFiles));
  paths.insert(paths.end(), effects_.extra_files.begin(), effects_.extra_files.end());
  for (const std::string& path : paths) {
    // The start scripts of Bitnami's charts include their own copies of these files.
    const std::string included = fmt::format("/{}\"", std::filesystem::path(path).filename().string());
    if (!IsMountedFile(path) || path == command_line.file ||
        command_line.directives.find(included) != std::string::npos)
      continue;
    if (!command_line.file.empty()) {
      effects_.warnings.push_back(fmt::format("{} is not read unless {} includes it", path, command_line.file));
      continue;
    }
    mounted_files_.push_back(path);
    auto& target = std::ranges::count(kTemplateFiles, path) != 0 ? command_line.variables : command_line.before_file;
    // Those images keep the server in the foreground whatever the file says.
    target.push_back({path, fmt::format("include {}\ndaemonize no", protocol::Quoted(path))});
  }
}

std::string Environment::AddDataDirectory(CommandLine& command_line) {
  std::error_code error;
  const std::filesystem::path current = std::filesystem::current_path(error);
  std::string source = effects_.data_directory.name;
  std::filesystem::path directory = effects_.data_directory.value;
  // A file of variables that is shared with Compose often has a path of the host under this name.
  if (!directory.empty() && (directory.is_relative() ||
                             !(std::filesystem::is_directory(directory, error) || IsOnVolume(directory, volumes_)))) {
    effects_.warnings.push_back(fmt::format("{} is ignored: {} is not the full path of a directory in this container",
                                            source, directory.string()));
    directory.clear();
  }
  if (directory.empty() && current == kImageDataDirectory) {
    const auto is_valkeys = [](const auto& entry) { return entry.second.name.starts_with("VALKEY"); };
    source = "A mounted volume";
    directory = DataDirectoryOfOtherImage(volumes_, std::ranges::any_of(assignments_, is_valkeys));
  }
  if (directory.empty()) return {};
  if (current == kImageDataDirectory && !std::filesystem::equivalent(current, directory, error) && HoldsData(current)) {
    effects_.warnings.push_back(fmt::format("{} would set dir {}, but {} already holds data and stays the default",
                                            source, directory.string(), kImageDataDirectory));
    return {};
  }
  std::filesystem::create_directories(directory, error);
  if (error) return fmt::format("Cannot create the data directory {}: {}", directory.string(), error.message());
  std::string text = fmt::format("dir {}", protocol::Quoted(directory.string()));
  // Bitnami's default configuration has the AOF on, so an RDB file on its volume is missing or out of date.
  const bool is_bitnamis = directory.string().starts_with("/bitnami/");
  const bool from_variable = source == effects_.data_directory.name;
  if (!has_mounted_main_file_ && (is_bitnamis || (from_variable && HoldsAof(directory)))) text += "\nappendonly yes";
  // A variable overrides a template file, but a volume does not.
  std::vector<Directives>& target = command_line.variables;
  target.insert(from_variable ? target.end() : target.begin(), Directives{source, text});
  sources_.insert(source);
  return {};
}

void Environment::NoteApplied(std::string_view source, std::string_view directive) {
  const Applied applied{std::string(source), std::string(directive)};
  std::erase(applied_, applied);
  applied_.push_back(applied);
}

std::string_view Environment::SourceOf(std::string_view option) const {
  const auto last = std::find_if(applied_.rbegin(), applied_.rend(),
                                 [option](const Applied& applied) { return applied.directive == option; });
  return last == applied_.rend() ? std::string_view() : last->source;
}

std::map<std::string, std::string> Environment::PasswordFiles() const {
  std::map<std::string, std::string> paths;
  for (const char* option : {"requirepass", "masterauth"})
    if (const auto file = paths_.find(SourceOf(option));
        file != paths_.end() && file->first.ends_with("_PASSWORD_FILE"))
      paths[option] = file->second;
  return paths;
}

std::vector<std::string> Environment::Notices(const Config& config) const {
  std::vector<std::string> lines;
  for (const std::string& path : mounted_files_) lines.push_back(fmt::format("Read the mounted file {}", path));
  for (const std::string& source : sources_) {
    std::vector<std::string> set;
    for (const auto& [from, directive] : applied_) {
      if (from != source) continue;
      // Directives that are no options add up.
      if (const std::string_view winner = SourceOf(directive); winner == source || FindOption(directive) == nullptr) {
        set.push_back(DirectiveForLog(config, directive));
      } else {
        lines.push_back(fmt::format("{} does not set {}: {} overrides it", source, directive, winner));
      }
    }
    if (!set.empty()) lines.push_back(fmt::format("{} sets {}", source, fmt::join(set, ", ")));
  }
  return lines;
}

std::vector<std::string> Environment::Warnings(const Config& config, bool open) const {
  std::vector<std::string> lines = effects_.warnings;
  if (std::string notice = ClusterDataNotice(config.dir, in_image_); !notice.empty())
    lines.push_back(std::move(notice));
  if (!in_image_) return lines;
  for (std::string& line : UnknownCommandWarnings(effects_.disabled_commands, config)) lines.push_back(std::move(line));
  std::vector<std::string> files = files_read_;
  for (const Applied& applied : applied_)
    if (applied.source.starts_with('/')) files.push_back(applied.source);
  for (std::string& line : UnusedVolumeWarnings(volumes_, config, files)) lines.push_back(std::move(line));
  if (!open || !effects_.need_password.empty()) return lines;
  for (const std::string& name : NamesOfSetVariables()) {
    if ((name.starts_with("REDIS_") || name.starts_with("VALKEY_")) && name.find("PASS") != std::string::npos) {
      lines.push_back(fmt::format(
          "Clients need no password: {} does not set the password of this server. Use REDIS_PASSWORD for that", name));
    }
  }
  return lines;
}

std::string Environment::Refusal(const Config& config, bool open) const {
  if (open && !effects_.need_password.empty()) {
    const std::string_view source = SourceOf("requirepass");
    std::string cause = "no password is configured";
    if (!config.requirepass.empty()) {
      cause = "the rules of the user 'default' say nopass";
    } else if (!source.empty()) {
      cause = fmt::format("{} sets an empty requirepass", source);
    }
    const std::string& variable = effects_.need_password.front();
    return fmt::format("{} is set, but clients would need no password, because {}. {}", variable, cause,
                       variable.starts_with("ALLOW_EMPTY_PASSWORD") ? "Set REDIS_PASSWORD, or ALLOW_EMPTY_PASSWORD=yes"
                                                                    : "Correct that, or unset the variable");
  }
  if (!effects_.needs_primary.empty() && SourceOf("replicaof").empty() && !config.cluster_enabled)
    return fmt::format("{} asks for a replica, but no primary is named. Set REDIS_MASTER_HOST", effects_.needs_primary);
  return {};
}

}  // namespace tessera::config
