// The volumes of the container that this process runs in, and the choice of a data directory among them. Other images
// keep their data in other places than /data, and a volume that was mounted for one of them must not stay empty.
#pragma once

#include <filesystem>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/config/config.h"

namespace tessera::config {

inline constexpr std::string_view kImageDataDirectory = "/data";

struct Volume {
  std::filesystem::path path;
  // False for a tmpfs, for a path such as /etc/redis, and for the anonymous volume that the container engine makes when
  // the user mounts none.
  bool meant_for_data = true;
};

// The writable directories that are mounted in this process's file system, except the system's own.
std::vector<Volume> MountedVolumes();
// The same with the root directory, single files and read-only mounts.
std::vector<std::filesystem::path> MountPoints();

bool IsOnVolume(const std::filesystem::path& path, std::span<const Volume> volumes);

// Whether the directory has an append-only file, under any name.
bool HoldsAof(const std::filesystem::path& directory);
// Whether it has an append-only file, an RDB file or nodes.conf.
bool HoldsData(const std::filesystem::path& directory);

// If `tessera-cluster run` keeps its nodes in the directory, returns a text that says so and how to start them.
std::string ClusterDataNotice(const std::filesystem::path& directory, bool in_image);
// Prints the reason and returns false if config.dir holds such nodes, and no data of a single server.
bool CheckDataDirectory(const Config& config, bool in_image);

// The data directory of another image, if a volume is mounted for it. One that holds data is preferred. The directory
// may not exist yet. Empty if there is none.
std::filesystem::path DataDirectoryOfOtherImage(std::span<const Volume> volumes, bool prefer_valkey);

// A warning for each volume that holds none of the files that the server uses.
std::vector<std::string> UnusedVolumeWarnings(std::span<const Volume> volumes, const Config& config,
                                              std::span<const std::string> files_read);

}  // namespace tessera::config
