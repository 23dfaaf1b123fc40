#include "server/tools/supervisor/persistence_check.h"

#include <unistd.h>

#include <algorithm>

#include "server/config/volumes.h"
#include "server/tools/backup/backup_directory.h"

namespace tessera::tools::supervisor {
namespace {

struct SavedFiles {
  void AddNode(const std::filesystem::path& path, const config::Config& config) {
    const auto exists = [](const std::filesystem::path& file) { return access(file.c_str(), F_OK) == 0; };
    const auto is_rdb = [](const std::string& name) { return name.ends_with(".rdb") && !name.starts_with("temp"); };
    if (config::HoldsAof(path)) {
      has_aof = true;
      aof_has_other_name |= !exists(path / config.appenddirname / (config.appendfilename + ".manifest"));
    }
    const bool has_named_rdb = exists(path / config.dbfilename);
    rdb_has_other_name |= !has_named_rdb && std::ranges::any_of(NamesIn(path), is_rdb);
    has_rdb |= has_named_rdb || rdb_has_other_name;
  }

  bool has_aof = false, aof_has_other_name = false;
  bool has_rdb = false, rdb_has_other_name = false;
};

}  // namespace

Error CheckPersistence(const Setup& setup, const ClusterDirectory& directory) {
  SavedFiles saved;
  for (const int number : directory.NodeNumbers()) saved.AddNode(directory.NodePath(number), setup.config);
  const std::string configured = setup.config.appendonly || !setup.given.contains("appendonly") ? "yes" : "no";
  const bool uses_aof = directory.SharedOption("appendonly", configured).value_or(configured) == "yes";
  const auto save = directory.SharedOption("save");
  const bool has_save_points = save ? !save->empty() : !setup.config.save.empty();
  const cluster::shape::Shape before = directory.DeclaredShape().value_or(setup.shape);

  // In these cases the nodes would start without their keys, and a surplus node would be deleted with its files.
  if (uses_aof ? saved.aof_has_other_name : saved.rdb_has_other_name)
    return "the nodes' files have other names. Use the earlier values of appenddirname, appendfilename and dbfilename";
  // The new owner of a slot would have its keys only in memory until its next snapshot.
  if (!uses_aof && (has_save_points || saved.has_aof || saved.has_rdb) && before != setup.shape && before.shards != 0)
    return "the number of shards or replicas can change only with the append-only file. Start with appendonly yes";
  return {};
}

}  // namespace tessera::tools::supervisor
