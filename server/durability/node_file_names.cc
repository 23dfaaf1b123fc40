#include "server/durability/node_file_names.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <functional>
#include <string>

#include "persistence/files/atomic_file.h"
#include "persistence/files/posix_file_system.h"
#include "server/durability/append_only_file.h"
#include "server/durability/aside_files.h"
#include "server/records/log.h"

namespace tessera {
namespace {

constexpr std::string_view kOwnerEnding = ".owner";

bool IsPresent(const std::string& path) { return access(path.c_str(), F_OK) == 0; }

// The relative path stays the same when dir is moved or copied.
std::string RelativeNodesFile(const config::Config& config) {
  std::error_code error;
  const auto path = std::filesystem::proximate(std::filesystem::absolute(config.cluster_config_file, error), error);
  return error ? config.cluster_config_file : path.string();
}

// "nodes-7001" for nodes-7001.conf, and "7001-nodes" for ../7001/nodes.conf.
std::string NodeFileSuffix(std::string nodes_file) {
  if (nodes_file.ends_with(".conf")) nodes_file.resize(nodes_file.rfind('.'));
  while (nodes_file.starts_with("../")) nodes_file.erase(0, nodes_file.find('/') + 1);
  std::ranges::replace(nodes_file, '/', '-');
  return nodes_file;
}

// The RDB file or the AOF of one server.
struct DataName {
  std::string& name;
  std::string stem, extension;  // its own name has the suffix between these
  std::string ending;           // follows the name in those of its record and its lock
  std::string_view lock_ending;
  LockedFile& lock;
  std::function<persistence::Status(const std::string& own_name)> copy;

  std::string OwnName(const std::string& suffix) const { return fmt::format("{}-{}{}", stem, suffix, extension); }
  std::string RecordOf(const std::string& file) const { return fmt::format("{}{}{}", file, ending, kOwnerEnding); }

  void Use(const std::string& file) const {
    name = file;
    std::error_code error;
    lock.set_path(std::filesystem::absolute(fmt::format(".{}{}{}", name, ending, lock_ending), error));
  }

  // Whether any server has taken its own name instead of this one.
  bool IsShared() const {
    const auto names = persistence::PosixFileSystem().List(".");
    return names.ok() && std::ranges::any_of(*names, [this](const std::string& other) {
             return other.starts_with(stem + "-") && other.ends_with(RecordOf(extension));
           });
  }

  // `has_shared`: the server may have written the configured file, under Redis or before the other one came.
  Error RecordOwnName(const std::string& own_name, const std::string& owner, bool has_shared) const {
    persistence::PosixFileSystem files;
    persistence::Status status;
    if (has_shared && !IsPresent(own_name)) status = copy(own_name);
    if (status.ok()) status = persistence::ReplaceFile(files, RecordOf(own_name), owner + "\n");
    if (status.ok()) return {};
    return fmt::format("Cannot use {} instead of {}: {}. Give each server its own dir", own_name, name, status.text());
  }
};

Error ChooseNameOfNode(const DataName& data, const std::string& nodes_file) {
  const std::string name = data.name, own_name = data.OwnName(NodeFileSuffix(nodes_file));
  const bool is_new = !IsPresent(nodes_file);
  if (!IsPresent(data.RecordOf(own_name))) {
    // In a shared directory, the node of the configured name may only be stopped.
    const bool is_free = !(is_new && data.IsShared() && IsPresent(name));
    if (is_free && (data.lock.TryLock() || !data.lock.is_taken())) return {};
    if (Error error = data.RecordOwnName(own_name, nodes_file, !is_new)) return error;
  } else if (is_new && IsPresent(own_name)) {
    // Operators reset a cluster by deleting the nodes' files, dump.rdb and appendonlydir. They may not know this name.
    const std::string kept = NameForUnloaded(own_name);
    if (const auto status = persistence::PosixFileSystem().Rename(own_name, kept); !status.ok()) return status.text();
    log::Warning("This node is new, because its cluster-config-file is missing. {} is kept as {}", own_name, kept);
  }
  log::Notice("This node uses {}, because several nodes share this directory", own_name);
  data.Use(own_name);
  return {};
}

// The two servers of a rolling update have the same dbfilename, and must go on with the same AOF.
Error ChooseAofOfStandaloneServer(const config::Config& config, const DataName& rdb, const DataName& aof) {
  const std::string own_name = aof.OwnName(rdb.stem);
  if (!IsPresent(aof.RecordOf(own_name))) {
    if (!config.appendonly || aof.name == "." || !IsPresent(aof.lock.path())) return {};
    if (aof.lock.TryLock()) aof.lock.Release();
    if (!aof.lock.is_taken()) return {};
    const std::string holder = aof.lock.Read();
    const bool names_one_file = !holder.empty() && holder.find('\n') == holder.size() - 1;
    if (!names_one_file || holder == rdb.name + "\n") return {};
    if (Error error = aof.RecordOwnName(own_name, rdb.name, /*has_shared=*/true)) return error;
  }
  log::Notice("This server uses {}, because {} belongs to a server with another dbfilename", own_name, aof.name);
  aof.Use(own_name);
  return {};
}

}  // namespace

Error ChooseNodeFileNames(config::Config& config, LockedFile& rdb_lock, LockedFile& aof_lock) {
  const std::filesystem::path rdb_name = config.dbfilename;
  const persistence::AofPaths paths = AppendOnlyFile::PathsOf(config);
  const DataName rdb = {.name = config.dbfilename,
                        .stem = rdb_name.stem(),
                        .extension = rdb_name.extension(),
                        .ending = {},
                        .lock_ending = ".runs",
                        .lock = rdb_lock,
                        .copy = [&](const std::string& own_name) { return CopyRdb(rdb_name, own_name); }};
  const DataName aof = {.name = config.appenddirname,
                        .stem = config.appenddirname,
                        .extension = {},
                        .ending = "." + config.appendfilename,
                        .lock_ending = ".lock",
                        .lock = aof_lock,
                        .copy = [&](const std::string& own_name) { return CopyAof(paths, own_name); }};
  rdb.Use(rdb.name);
  aof.Use(aof.name);
  if (!config.has_bus()) return ChooseAofOfStandaloneServer(config, rdb, aof);
  const std::string nodes_file = RelativeNodesFile(config), nodes_lock = nodes_file + ".lock";
  // The same node is running already. The start fails when it opens that file.
  if (IsPresent(nodes_lock) && persistence::PosixFileSystem().Lock(nodes_lock).status().code() == EWOULDBLOCK)
    return {};
  if (Error error = ChooseNameOfNode(rdb, nodes_file)) return error;
  return ChooseNameOfNode(aof, nodes_file);
}

}  // namespace tessera
