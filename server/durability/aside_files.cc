#include "server/durability/aside_files.h"

#include <fmt/format.h>

#include <cerrno>
#include <chrono>
#include <filesystem>
#include <thread>
#include <vector>

#include "persistence/aof/crash_log_files.h"
#include "persistence/files/posix_file_system.h"

namespace tessera {
namespace {

persistence::Status CreateDirectoryDurably(const std::string& directory) {
  persistence::PosixFileSystem files;
  if (directory == ".") return {};
  const std::string parent = persistence::DirectoryOf(directory);
  if (auto status = CreateDirectoryDurably(parent); !status.ok()) return status;
  if (auto status = files.MakeDirectory(directory); !status.ok()) return status;
  return files.SyncDirectory(parent);
}

// The copy gets its name only when it is complete. The caller syncs the directory.
persistence::Status CopyDataFile(const std::string& from, const std::string& to, bool may_link) {
  persistence::PosixFileSystem files;
  const std::string temporary = to + ".tmp";
  std::error_code error;
  if (std::filesystem::equivalent(from, to, error)) return {};
  std::filesystem::remove(temporary, error);
  if (may_link) std::filesystem::create_hard_link(from, temporary, error);
  if (!may_link || error) {
    std::filesystem::copy_file(from, temporary, error);
    if (error) return persistence::Status::FromErrno(error.value(), "copy", from);
    const auto file = files.Open(temporary, persistence::OpenMode::kRead);
    if (auto status = file.ok() ? (*file)->Sync() : file.status(); !status.ok()) return status;
  }
  return files.Rename(temporary, to);
}

// Fails with EAGAIN or ENOENT if a rewrite has changed the files meanwhile.
persistence::Status TryToCopyAof(const persistence::AofPaths& from, const std::string& directory) {
  persistence::PosixFileSystem files;
  const auto text = persistence::ReadFile(files, from.Manifest());
  if (!text.ok()) return text.status().code() == ENOENT ? persistence::Status() : text.status();
  const auto manifest = persistence::ParseAofManifest(*text);
  if (!manifest.ok()) return persistence::Status::Invalid(manifest.status().text(), from.Manifest());
  if (auto status = CreateDirectoryDurably(directory); !status.ok()) return status;
  std::vector<std::string> names;
  if (manifest->base) names.push_back(manifest->base->name);
  for (const persistence::AofPart& part : manifest->increments) names.push_back(part.name);
  names.push_back(persistence::AofManifestName(from.append_file_name));
  for (const std::string& name : names) {
    auto status = CopyDataFile(from.Part(name), persistence::JoinPath(directory, name), name.ends_with(".base.rdb"));
    if (!status.ok()) return status;
  }
  const auto text_now = persistence::ReadFile(files, from.Manifest());
  if (!text_now.ok() || *text_now != *text) return persistence::Status::FromErrno(EAGAIN, "copy", from.Manifest());
  return files.SyncDirectory(directory);
}

// Includes the temporary files of persistence::AofLog.
bool IsFileOfAof(std::string_view name, const std::string& aof) {
  const std::string manifest = persistence::AofManifestName(aof);
  if (name == aof || name == manifest || name == "temp-" + manifest) return true;
  if (name == "temp-rewrite-" + aof || name == "temp-incr-" + aof) return true;
  if (!name.starts_with(aof + ".")) return false;
  name.remove_prefix(aof.size() + 1);
  const size_t kind = name.find_first_not_of("0123456789");
  return kind != std::string_view::npos &&
         (name.substr(kind).starts_with(".base.") || name.substr(kind).starts_with(".incr."));
}

}  // namespace

std::string NameForUnloaded(const std::string& name) {
  const std::string first = name + ".not-loaded";
  std::string free = first;
  std::error_code error;
  for (int number = 2; std::filesystem::exists(free, error); ++number) free = fmt::format("{}.{}", first, number);
  return free;
}

persistence::Status CopyRdb(const std::string& from, const std::string& to) {
  persistence::PosixFileSystem files;
  if (const auto exists = files.Exists(from); !exists.ok() || !*exists) return exists.status();
  const std::string directory = persistence::DirectoryOf(to);
  if (auto status = CreateDirectoryDurably(directory); !status.ok()) return status;
  if (auto status = CopyDataFile(from, to, /*may_link=*/true); !status.ok()) return status;
  return files.SyncDirectory(directory);
}

persistence::Status CopyCrashLog(const std::string& from, const std::string& to) {
  persistence::PosixFileSystem files;
  for (const uint64_t number : persistence::ListCrashLog(files, from)) {
    const auto status = CopyDataFile(persistence::CrashLogPath(from, number), persistence::CrashLogPath(to, number),
                                     /*may_link=*/false);
    if (!status.ok()) return status;
  }
  return {};
}

persistence::Status CopyAof(const persistence::AofPaths& from, const std::string& directory) {
  constexpr int kAttemptsMax = 10;
  constexpr std::chrono::milliseconds kPause(100);
  for (int attempt = 1;; ++attempt) {
    persistence::Status status = TryToCopyAof(from, directory);
    if ((status.code() != EAGAIN && status.code() != ENOENT) || attempt == kAttemptsMax) return status;
    // The parts of an outdated copy would only take space.
    persistence::PosixFileSystem files;
    if (const auto names = files.List(directory); names.ok())
      for (const std::string& name : *names)
        if (IsFileOfAof(name, from.append_file_name))
          static_cast<void>(files.Remove(persistence::JoinPath(directory, name)));
    std::this_thread::sleep_for(kPause);
  }
}

persistence::Status MoveAof(const persistence::AofPaths& from, const std::string& directory) {
  persistence::PosixFileSystem files;
  const auto names = files.List(from.Directory());
  if (!names.ok()) return names.status().code() == ENOENT ? persistence::Status() : names.status();
  if (auto status = CreateDirectoryDurably(directory); !status.ok()) return status;
  for (const std::string& name : *names) {
    if (!IsFileOfAof(name, from.append_file_name)) continue;
    if (auto status = files.Rename(from.Part(name), persistence::JoinPath(directory, name)); !status.ok())
      return status;
  }
  if (auto status = files.SyncDirectory(directory); !status.ok()) return status;
  return files.SyncDirectory(from.Directory());
}

}  // namespace tessera
