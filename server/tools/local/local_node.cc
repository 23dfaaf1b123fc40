#include "server/tools/local/local_node.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <set>

#include "cluster/base/text.h"
#include "persistence/files/atomic_file.h"
#include "persistence/files/posix_file_system.h"
#include "server/config/text_file.h"
#include "server/tools/backup/backup_directory.h"
#include "server/tools/child_process.h"
#include "server/tools/local/own_login.h"

namespace tessera::tools {
namespace {

constexpr std::string_view kNodePrefix = "node-", kNodeMarker = ".tessera-cluster-node", kGroupMark = "group";
constexpr std::string_view kPidFile = "server.pid", kLogFile = "server.log";

std::string VariableOr(const char* name, const std::string& otherwise) {
  const char* value = std::getenv(name);
  return value != nullptr && *value != '\0' ? value : otherwise;
}

}  // namespace

LocalNode::LocalNode(const std::string& data_directory, int port)
    : directory_(persistence::JoinPath(data_directory, fmt::format("{}{}", kNodePrefix, port))), port_(port) {}

std::string LocalNode::PathOf(std::string_view name) const { return persistence::JoinPath(directory_, name); }
std::string LocalNode::Read(std::string_view name) const { return config::ReadFile(PathOf(name)).value_or(""); }

bool LocalNode::IsInGroup() const { return Read(kNodeMarker) == kGroupMark; }

// The file has a line for each node, and one for variables.
bool LocalNode::KnowsOtherNodes() const { return std::ranges::count(Read("nodes.conf"), '\n') > 2; }

// An old pid file may name another process, so the process must work in the node's directory.
pid_t LocalNode::Pid() const {
  const std::string text = Read(kPidFile);
  pid_t pid = 0;
  if (!cluster::ParseNumber(text.substr(0, text.find('\n')), pid)) return 0;
  std::error_code error;
  return std::filesystem::equivalent(fmt::format("/proc/{}/cwd", pid), directory_, error) ? pid : 0;
}

bool LocalNode::IsInUse() const {
  const std::string path = PathOf("nodes.conf.lock");
  persistence::PosixFileSystem files;
  return files.FileSize(path).ok() && files.Lock(path).status().code() == EWOULDBLOCK;
}

Error LocalNode::Start(const std::string& server, bool in_group, const std::vector<std::string>& options) const {
  std::error_code failure;
  std::filesystem::create_directories(directory_, failure);
  if (failure) return fmt::format("cannot create {}: {}", directory_, failure.message());
  persistence::PosixFileSystem files;
  if (Error error = ReplaceFile(files, PathOf(kNodeMarker), in_group ? kGroupMark : "").text()) return error;
  std::vector<std::string> command = {server,  "--port",  std::to_string(port_), "--bind", address().host,
                                      "--dir", directory_};
  command.insert(command.end(), options.begin(), options.end());
  command.insert(command.end(), {"--appendonly", "yes", "--daemonize", "yes"});
  command.insert(command.end(), {"--pidfile", PathOf(kPidFile), "--logfile", PathOf(kLogFile)});
  ProgramOutput result;
  if (Error error = RunProgram(command, "", result)) return error;
  if (result.exit_code == 0) return {};
  return fmt::format("node {} did not start\n{}{}{}", port_, result.output, result.errors, EndOfLog());
}

std::string LocalNode::EndOfLog() const {
  constexpr size_t kLines = 10;
  const std::string log = Read(kLogFile);
  const std::vector<std::string_view> lines = cluster::Split(log, '\n', true);
  std::string text;
  for (size_t i = lines.size() - std::min(lines.size(), kLines); i < lines.size(); ++i)
    text.append(lines[i]).append("\n");
  return text + "See " + PathOf(kLogFile);
}

Reply LocalNode::Call(std::initializer_list<std::string_view> command) const {
  Connector connector;
  TakeLoginFromServerVariables(connector.options);  // the node has inherited them
  return Connection(connector, address()).Call(command);
}

bool LocalNode::IsInSync() const {
  const status::Fields info = Info();
  return info.Text("role") == "master" || info.Text("master_link_status") == "up";
}

std::string DataDirectoryOf(const LocalArguments& arguments) {
  const std::string state = VariableOr("XDG_STATE_HOME", VariableOr("HOME", "/var/tmp") + "/.local/state");
  const std::string directory = arguments.directory.empty() ? state + "/tessera/cluster" : arguments.directory;
  std::error_code error;
  const std::string absolute = std::filesystem::absolute(directory, error).string();
  return error ? directory : absolute;
}

std::vector<LocalNode> LocalNodesIn(const std::string& data_directory) {
  std::set<uint16_t> ports;
  for (const std::string& name : NamesIn(data_directory))
    if (uint16_t port = 0; name.starts_with(kNodePrefix) && cluster::ParseNumber(name.substr(kNodePrefix.size()), port))
      ports.insert(port);
  std::vector<LocalNode> nodes;
  for (const uint16_t port : ports)
    if (const LocalNode node(data_directory, port); std::ranges::count(NamesIn(node.directory()), kNodeMarker) != 0)
      nodes.push_back(node);
  return nodes;
}

const LocalNode* SettledPrimaryOf(const std::vector<LocalNode>& group) {
  const LocalNode* primary = nullptr;
  for (const LocalNode& node : group) {
    if (!node.IsInSync()) return nullptr;
    if (node.Info().Text("role") != "master") continue;
    if (primary != nullptr) return nullptr;
    primary = &node;
  }
  return primary != nullptr && !primary->Call({"DBSIZE"}).IsError() ? primary : nullptr;
}

}  // namespace tessera::tools
