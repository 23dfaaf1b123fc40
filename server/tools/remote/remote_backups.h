// Backups in an object store. They have the same files as in a directory (backup/backup_directory.h). INCOMPLETE is
// uploaded first and MANIFEST last. A removal goes the other way.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "server/tools/backup/retention.h"
#include "server/tools/progress.h"
#include "server/tools/remote/object_store.h"

namespace tessera::tools {

// Their folders, oldest first. The empty name stands for a single backup, which is the store's folder itself.
std::vector<std::string> CompleteRemoteBackups(const Objects& objects);

class NewRemoteBackup {
 public:
  NewRemoteBackup(const ObjectStore& store, Retention keep) : store_(store), keep_(keep) {}

  // Chooses the backup's folder. It changes nothing.
  Error Plan();
  std::string name() const { return store_.NameOf(folder_); }
  const Objects& objects() const { return objects_; }
  // Excludes backups of the series from Obsolete.
  void Spare(const std::set<std::string>& folders);
  // The folders of the old and the interrupted backups that Prune deletes.
  std::vector<std::string> Obsolete() const;

  // Marks the folder. That also shows whether the store can be written, before any snapshot is taken.
  Error Begin(Progress& progress) const;
  // `directory` is a complete backup.
  Error Upload(const std::string& directory);
  Error Prune(Progress& progress) const;

 private:
  Error Remove(const std::string& folder) const;

  const ObjectStore& store_;
  const Retention keep_;
  Objects objects_;
  std::vector<std::string> counted_;  // the backups that Plan has seen; the sources of later ones are unknown
  std::string folder_;
};

}  // namespace tessera::tools
