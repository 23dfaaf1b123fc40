#include "server/durability/old_takeover.h"

#include <fmt/format.h>

#include <filesystem>
#include <string>
#include <vector>

#include "cluster/base/text.h"
#include "persistence/files/atomic_file.h"
#include "persistence/files/posix_file_system.h"
#include "server/durability/aside_files.h"
#include "server/durability/locked_file.h"
#include "server/records/log.h"

namespace tessera {
namespace {

persistence::AofPaths AofIn(persistence::AofPaths aof, std::string_view directory) {
  aof.data_directory = directory;
  return aof;
}

std::filesystem::file_time_type LastAofWrite(const persistence::AofPaths& aof) {
  persistence::PosixFileSystem files;
  bool single_file_pending = false;
  const auto manifest = persistence::ReadAofManifest(files, aof, &single_file_pending);
  if (!manifest.ok() || manifest->increments.empty()) return std::filesystem::file_time_type::min();
  std::error_code error;
  return std::filesystem::last_write_time(aof.Part(manifest->increments.back().name), error);
}

}  // namespace

persistence::Status FinishOldTakeover(const persistence::AofPaths& aof) {
  persistence::PosixFileSystem files;
  const std::string name = fmt::format(".{}.{}", aof.append_directory, aof.append_file_name);
  LockedFile journal;
  journal.set_path(name + ".next");
  if (!files.FileSize(journal.path()).ok() || !journal.TryLock()) return {};
  std::string text = journal.Read();
  text.resize(text.rfind('\n') + 1);
  const std::vector<std::string_view> lines = cluster::Split(text, '\n', /*skip_empty=*/true);
  if (lines.empty()) return files.Remove(journal.path());

  const persistence::AofPaths second = AofIn(aof, lines[0]);
  const auto holder = persistence::ReadFile(files, name + ".lock");
  const bool has_first_stopped = holder.ok() && holder->ends_with("\nstopped\n");
  const bool has_outlived_first = LastAofWrite(second) != std::filesystem::file_time_type::min() &&
                                  (has_first_stopped || LastAofWrite(second) > LastAofWrite(aof));
  if (lines.size() == 1 && !has_outlived_first) {
    log::Warning("The writes of a second server are not loaded. They are kept in {}", lines[0]);
    return files.Remove(journal.path());
  }
  const std::string kept = lines.size() > 1 ? std::string(lines[1]) : fmt::format("{}.first", lines[0]);
  persistence::Status status;
  if (lines.size() <= 2) {
    status = persistence::ReplaceFile(files, journal.path(), fmt::format("{}\n{}\n", lines[0], kept));
    if (status.ok()) status = MoveAof(aof, AofIn(aof, kept).Directory());
    if (status.ok())
      status = persistence::ReplaceFile(files, journal.path(), fmt::format("{}\n{}\nmoved\n", lines[0], kept));
  }
  if (status.ok()) status = MoveAof(second, aof.Directory());
  if (!status.ok()) return status;
  log::Warning("{} now has the files of a second server. Those of the first are kept in {}", aof.Directory(), kept);
  return files.Remove(journal.path());
}

}  // namespace tessera
