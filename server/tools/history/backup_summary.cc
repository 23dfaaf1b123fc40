#include "server/tools/history/backup_summary.h"

#include <algorithm>
#include <filesystem>

#include "persistence/files/posix_file_system.h"
#include "server/tools/remote/remote_backups.h"
#include "server/tools/remote/staging_directory.h"

namespace tessera::tools {
namespace {

// `directory` has the MANIFEST, or a copy of it.
BackupSummary SummarizeBackup(const std::string& name, const std::string& directory, const Objects& present) {
  BackupSummary backup = {.name = name, .time = TimeOfBackup(directory), .origin = OriginOfBackup(directory)};
  std::replace(std::ranges::find(backup.time, 'T'), backup.time.end(), '-', ':');
  std::vector<WrittenFile> listed;
  if (ReadManifest(directory, listed)) backup.damage = "its MANIFEST cannot be read, or is of a newer version";
  for (const WrittenFile& file : listed) {
    const std::string wanted = std::filesystem::path(file.path).filename().string();
    const auto found =
        std::ranges::find_if(present, [&](const auto& other) { return UncompressedName(other.first) == wanted; });
    if (found != present.end())
      backup.bytes += found->second;
    else
      backup.damage = wanted + " is missing";
  }
  return backup;
}

}  // namespace

std::vector<BackupSummary> SummarizeBackups(const std::string& directory) {
  std::vector<BackupSummary> backups;
  for (const std::string& path : IsCompleteBackup(directory) ? std::vector{directory} : CompleteBackupsIn(directory)) {
    Objects present;
    for (const std::string& name : NamesIn(path))
      if (const auto size = persistence::PosixFileSystem().FileSize(persistence::JoinPath(path, name)); size.ok())
        present.emplace(name, *size);
    backups.push_back(SummarizeBackup(path, path, present));
  }
  return backups;
}

Error SummarizeBackups(const ObjectStore& store, const Objects& objects, std::vector<BackupSummary>& backups) {
  const std::vector<std::string> folders = CompleteRemoteBackups(objects);
  if (folders.empty()) return {};
  Objects manifests;
  for (const std::string& folder : folders) manifests.emplace(persistence::JoinPath(folder, kManifest), 0);
  StagingDirectory staging;
  if (Error error = staging.OpenTemporary()) return error;
  if (Error error = store.DownloadSmallFiles(manifests, staging.path())) return error;
  for (const std::string& folder : folders)
    backups.push_back(SummarizeBackup(store.NameOf(folder), persistence::JoinPath(staging.path(), folder),
                                      ObjectsIn(objects, folder)));
  return {};
}

}  // namespace tessera::tools
