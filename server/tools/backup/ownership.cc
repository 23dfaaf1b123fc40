#include "server/tools/backup/ownership.h"

#include <fmt/format.h>

#include <cerrno>
#include <filesystem>

#include "persistence/files/atomic_file.h"
#include "persistence/files/posix_file_system.h"
#include "server/base/one_line.h"
#include "server/base/random.h"
#include "server/config/text_file.h"
#include "server/tools/remote/remote_backups.h"
#include "server/tools/remote/staging_directory.h"

namespace tessera::tools {
namespace {

// Leaves out the number of a cluster's shards, and the primary of a group.
std::string_view LastingPartOf(std::string_view description) {
  constexpr std::string_view kAnyCluster = "a cluster";
  return description.starts_with(kAnyCluster) ? kAnyCluster : description.substr(0, description.find(" ("));
}

}  // namespace

Error Ownership::ReadDirectory(const std::string& directory) {
  place_ = directory;
  for (const std::string& path : CompleteBackupsIn(directory))
    backups_[std::filesystem::path(path).filename().string()] = OriginOfBackup(path);
  persistence::PosixFileSystem files;
  const auto text = persistence::ReadFile(files, persistence::JoinPath(directory, kDeploymentFile));
  if (!text.ok()) return text.status().code() == ENOENT ? "" : text.status().text();
  std::string_view rest = *text;
  changes_.identity = config::NextLine(rest);
  changes_.description = config::NextLine(rest);
  return {};
}

Error Ownership::ReadStore(const ObjectStore& store, const Objects& objects) {
  Objects files;
  for (const std::string& folder : CompleteRemoteBackups(objects))
    files.emplace(persistence::JoinPath(folder, kManifest), 0);
  if (objects.contains(std::string(kDeploymentFile))) files.emplace(kDeploymentFile, 0);
  if (files.empty()) return {};
  StagingDirectory staging;
  if (Error error = staging.OpenTemporary()) return error;
  if (Error error = store.DownloadSmallFiles(files, staging.path())) return error;
  Error error = ReadDirectory(staging.path());
  place_ = store.NameOf("");
  return error;
}

const Origin* Ownership::NewestIdentified() const {
  const Origin* newest = nullptr;
  for (const auto& [name, origin] : backups_)
    if (!origin.identity.empty()) newest = &origin;
  return newest;
}

Error Ownership::Check(const BackupJob& job, const Identity& source) const {
  // Each kind of backup keeps only its own record up to date, so the other counts only at its first run.
  const Origin* owner = NewestIdentified();
  if (!changes_.identity.empty() && (job.arguments.follow || owner == nullptr)) owner = &changes_;
  if (owner == nullptr || job.arguments.accept_new_source || source.Matches(Identity::Decode(owner->identity)))
    return {};
  return {ErrorCode::kExists,
          fmt::format("{} holds the backups of another deployment, which was {}. Give each deployment its own path. If "
                      "this one replaces that one, add --accept-new-source",
                      place_, OneLine(owner->description))};
}

std::string Ownership::Series() const {
  const Origin* newest = NewestIdentified();
  return newest != nullptr ? newest->series : RandomId();
}

// Earlier versions let deployments share a place. A store has no lock, so two can also begin there at the same time.
std::set<std::string> Ownership::ForeignBackups(const BackupJob& job, const std::string& description) const {
  if (job.arguments.accept_new_source) return {};
  const std::string series = Series();
  std::set<std::string_view> own_descriptions = {LastingPartOf(description)};
  for (const auto& [name, origin] : backups_)
    if (origin.series == series) own_descriptions.insert(LastingPartOf(origin.description));
  std::set<std::string> names;
  for (const auto& [name, origin] : backups_) {
    if (origin.series.empty() ? own_descriptions.contains(LastingPartOf(origin.description)) : origin.series == series)
      continue;
    names.insert(name);
    Progress().Note(fmt::format("Warning: the backup {} is neither counted nor deleted, because it is from {}", name,
                                origin.description.empty() ? "an unknown source" : origin.description));
  }
  return names;
}

Error WriteDeploymentFile(const std::string& directory, const Identity& source, std::string_view description) {
  persistence::PosixFileSystem files;
  return ReplaceFile(files, persistence::JoinPath(directory, kDeploymentFile),
                     fmt::format("{}\n{}\n", source.Encode(), OneLine(description)))
      .text();
}

}  // namespace tessera::tools
