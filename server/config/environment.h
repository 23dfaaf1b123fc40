// The configuration that comes from the process's surroundings: environment variables (variable_table.cc), and in the
// container image also volumes and mounted files. The server reads them itself, so that they also apply in a container
// whose entrypoint was replaced.
//
// The image sets TESSERA_IN_IMAGE=yes. Without it only the TESSERA_ variables count, because on a host REDIS_PASSWORD
// and similar variables are meant for clients. An empty variable counts as not set.
//
// Used by the main thread, during the start.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/config/config_file.h"
#include "server/config/variable.h"
#include "server/config/volumes.h"

namespace tessera::config {

class Environment {
 public:
  // Reads the variables of this process.
  Environment();

  bool in_image() const { return in_image_; }
  const std::optional<ClusterPlan>& cluster_plan() const { return effects_.cluster_plan; }

  // Adds the environment's directives, and creates the data directory on a volume if it is missing. Returns the reason
  // not to start, or an empty string.
  std::string AddTo(CommandLine& command_line);

  // For LoadHooks::applied. The functions below rely on it.
  void NoteApplied(std::string_view source, std::string_view directive);

  // The paths of the files that have set requirepass and masterauth, by option.
  std::map<std::string, std::string> PasswordFiles() const;

  // Log lines: which variable set what.
  std::vector<std::string> Notices(const Config& config) const;
  // Log lines: ignored variables and unused volumes. `open` is whether clients need no password.
  std::vector<std::string> Warnings(const Config& config, bool open) const;
  // The reason not to start with this configuration, or an empty string.
  std::string Refusal(const Config& config, bool open) const;

 private:
  struct Applied {
    std::string source;
    std::string directive;
    bool operator==(const Applied&) const = default;
  };

  std::optional<Assignment> Read(const Variable& variable);
  std::optional<Assignment> ReadOne(const Variable& variable, const std::string& name, bool from_file);
  void AddMountedFiles(CommandLine& command_line);
  std::string AddDataDirectory(CommandLine& command_line);
  void AddArguments(const Assignment& variable, CommandLine& command_line, std::vector<Directives>& target);
  // The source of the last line that set the option; empty if none did.
  std::string_view SourceOf(std::string_view option) const;

  bool in_image_;
  Assignments assignments_;
  VariableEffects effects_;
  std::vector<Volume> volumes_;
  std::vector<std::string> mounted_files_;
  bool has_mounted_main_file_ = false;
  std::set<std::string, std::less<>> sources_;  // of the directives that AddTo added, except mounted files
  std::vector<Applied> applied_;                // in the order of loading
  std::vector<std::string> files_read_;
  std::map<std::string, std::string, std::less<>> paths_;  // of the files that variables name
};

}  // namespace tessera::config
