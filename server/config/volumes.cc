#include "server/config/volumes.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <sstream>

namespace tessera::config {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kSystemDirectories[] = {"/proc", "/sys", "/dev", "/run", "/var/run"};
// A volume with one of these names in its path is not meant for data.
constexpr std::string_view kOtherPurposes[] = {"etc",  "mounted-etc", "tmp",     "log",
                                               "logs", "certs",       "secrets", "scripts"};

struct DataPath {
  std::string_view directory;
  std::string_view outermost_mount;  // the volume is mounted here, at `directory`, or in between
};
constexpr DataPath kDataPaths[] = {
    {"/bitnami/redis/data", "/bitnami"},
    {"/bitnami/valkey/data", "/bitnami"},
    {"/var/lib/redis", "/var/lib/redis"},
    {"/var/lib/valkey", "/var/lib/valkey"},
    {"/var/lib/redis-stack", "/var/lib/redis-stack"},
};

bool IsWithin(const fs::path& path, const fs::path& directory) {
  return std::mismatch(directory.begin(), directory.end(), path.begin(), path.end()).first == directory.end();
}

// mountinfo writes white space and backslashes as a backslash and three octal digits.
std::string UnescapeMountPath(std::string_view text) {
  std::string path;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '\\' && i + 3 < text.size()) {
      path += static_cast<char>((text[i + 1] - '0') * 64 + (text[i + 2] - '0') * 8 + (text[i + 3] - '0'));
      i += 3;
    } else {
      path += text[i];
    }
  }
  return path;
}

// Docker, podman and containerd name an anonymous volume with 64 hexadecimal digits.
bool IsAnonymousVolume(const fs::path& source) {
  const std::string name = (source.filename() == "_data" ? source.parent_path() : source).filename();
  return name.size() == 64 && name.find_first_not_of("0123456789abcdef") == std::string::npos;
}

bool HasOtherPurpose(const fs::path& path) {
  return std::any_of(path.begin(), path.end(),
                     [](const fs::path& name) { return std::ranges::count(kOtherPurposes, name.native()) != 0; });
}

template <typename Predicate>
bool HasEntry(const fs::path& directory, Predicate matches) {
  std::error_code error;
  for (fs::directory_iterator entry(directory, error), end; !error && entry != end; entry.increment(error))
    if (matches(entry->path())) return true;
  return false;
}

bool IsRdbFile(const fs::path& path) {
  if (path.extension() == ".rdb") return true;
  std::error_code error;
  if (!fs::is_regular_file(path, error)) return false;
  std::array<char, 7> start{};
  std::ifstream(path).read(start.data(), start.size());
  const std::string_view magic(start.data(), start.size());
  return magic == "REDIS00" || magic == "VALKEY0";
}

// Whether this process can write to the directory, or can create it.
bool IsWritableOrCreatable(fs::path directory) {
  std::error_code error;
  while (!fs::exists(directory, error) && directory.has_relative_path()) directory = directory.parent_path();
  return ::access(directory.c_str(), W_OK | X_OK) == 0;
}

struct Mount {
  Volume volume;
  bool is_writable = false;
};

// Without the system's own.
std::vector<Mount> ReadMounts() {
  std::vector<Mount> mounts;
  std::ifstream file("/proc/self/mountinfo");
  // Each line: ID PARENT DEVICE SOURCE PATH OPTIONS ... - TYPE ...
  for (std::string line; std::getline(file, line);) {
    std::string skipped, source, escaped_path, options;
    std::istringstream(line) >> skipped >> skipped >> skipped >> source >> escaped_path >> options;
    const fs::path path = UnescapeMountPath(escaped_path);
    const auto contains_path = [&path](std::string_view directory) { return IsWithin(path, directory); };
    if (std::ranges::any_of(kSystemDirectories, contains_path)) continue;
    const bool is_tmpfs = line.find(" - tmpfs ") != std::string::npos;
    mounts.push_back(
        {{path, !is_tmpfs && !IsAnonymousVolume(source) && !HasOtherPurpose(path)}, options.starts_with("rw")});
  }
  return mounts;
}

}  // namespace

std::vector<Volume> MountedVolumes() {
  std::vector<Volume> volumes;
  for (const Mount& mount : ReadMounts()) {
    const fs::path& path = mount.volume.path;
    std::error_code error;
    if (path == "/" || !mount.is_writable || !fs::is_directory(path, error)) continue;
    std::erase_if(volumes, [&path](const Volume& hidden) { return hidden.path == path; });
    volumes.push_back(mount.volume);
  }
  return volumes;
}

std::vector<fs::path> MountPoints() {
  std::vector<fs::path> paths;
  for (const Mount& mount : ReadMounts()) paths.push_back(mount.volume.path);
  return paths;
}

bool IsOnVolume(const fs::path& path, std::span<const Volume> volumes) {
  return std::ranges::any_of(volumes, [&path](const Volume& volume) { return IsWithin(path, volume.path); });
}

bool HoldsAof(const fs::path& directory) {
  const auto is_manifest = [](const fs::path& path) { return path.extension() == ".manifest"; };
  return HasEntry(directory,
                  [&](const fs::path& path) { return path.extension() == ".aof" || HasEntry(path, is_manifest); });
}

bool HoldsData(const fs::path& directory) {
  return HoldsAof(directory) ||
         HasEntry(directory, [](const fs::path& path) { return path.filename() == "nodes.conf" || IsRdbFile(path); });
}

std::string ClusterDataNotice(const fs::path& directory, bool in_image) {
  std::error_code error;
  const auto is_node = [&error](const fs::path& path) {
    return path.filename().native().starts_with("node-") && fs::is_directory(path, error);
  };
  if (!fs::exists(directory / "run.secret", error) || !HasEntry(directory, is_node)) return {};
  return fmt::format("{} holds the data of a cluster, which a single server does not load. Start the cluster with {}",
                     directory.string(),
                     in_image ? "the container command 'cluster'"
                              : fmt::format("'tessera-cluster run --data {}'", directory.string()));
}

bool CheckDataDirectory(const Config& config, bool in_image) {
  const std::string notice = ClusterDataNotice(config.dir, in_image);
  std::error_code error;
  if (notice.empty() || HoldsData(config.dir) || fs::exists(fs::path(config.dir) / config.cluster_config_file, error))
    return true;
  fmt::print(stderr, "{}, or give this server another directory\n", notice);
  return false;
}

fs::path DataDirectoryOfOtherImage(std::span<const Volume> volumes, bool prefer_valkey) {
  fs::path chosen;
  for (const DataPath& candidate : kDataPaths) {
    const fs::path directory = candidate.directory;
    const auto is_for_it = [&](const Volume& volume) {
      return IsWithin(directory, volume.path) && IsWithin(volume.path, candidate.outermost_mount);
    };
    if (std::ranges::none_of(volumes, is_for_it)) continue;
    // Even if it is not writable: an error is better than an empty dataset.
    if (HoldsData(directory)) return directory;
    const bool preferred = prefer_valkey && candidate.directory.find("valkey") != std::string_view::npos;
    if ((chosen.empty() || preferred) && IsWritableOrCreatable(directory)) chosen = directory;
  }
  return chosen;
}

std::vector<std::string> UnusedVolumeWarnings(std::span<const Volume> volumes, const Config& config,
                                              std::span<const std::string> files_read) {
  std::vector<std::string> used(files_read.begin(), files_read.end());
  used.insert(used.end(), {config.dir, config.logfile, config.pidfile, config.unixsocket, config.aclfile,
                           config.cluster_config_file, config.tls_cert_file, config.tls_key_file,
                           config.tls_ca_cert_file, config.tls_ca_cert_dir, config.tiering_dir});
  std::vector<std::string> warnings;
  for (const Volume& volume : volumes) {
    if (IsWithin(config.dir, volume.path)) continue;
    const auto is_on_it = [&](const std::string& file) { return IsWithin(fs::path(config.dir) / file, volume.path); };
    const bool holds_data = HoldsData(volume.path);
    if (holds_data || (volume.meant_for_data && std::ranges::none_of(used, is_on_it))) {
      warnings.push_back(
          fmt::format("The server does not write its data to the volume at {}{}. The data directory is {}",
                      volume.path.string(), holds_data ? ", and does not load the data there" : "", config.dir));
    }
  }
  return warnings;
}

}  // namespace tessera::config
