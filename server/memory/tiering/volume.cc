#include "server/memory/tiering/volume.h"

#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <filesystem>

namespace tessera::tiering {
namespace {

uint64_t BytesOnDevice(const std::filesystem::path& path, dev_t device) {
  struct stat file = {};
  return stat(path.c_str(), &file) == 0 && file.st_dev == device ? static_cast<uint64_t>(file.st_blocks) * S_BLKSIZE
                                                                 : 0;
}

}  // namespace

uint64_t DefaultFileBytes(const std::string& directory, std::span<const std::string> own_paths) {
  namespace fs = std::filesystem;
  std::error_code error;
  uint64_t bytes = fs::space(directory, error).available;
  struct stat volume = {};
  if (error || stat(directory.c_str(), &volume) != 0) return 0;
  for (const std::string& path : own_paths) {
    bytes += BytesOnDevice(path, volume.st_dev);
    for (fs::directory_iterator file(path, error); !error && file != fs::directory_iterator(); file.increment(error))
      bytes += BytesOnDevice(file->path(), volume.st_dev);
  }
  return bytes / 2;
}

bool IsVolumeInMemory(const std::string& directory) {
  struct statfs volume = {};
  return statfs(directory.c_str(), &volume) == 0 && (volume.f_type == TMPFS_MAGIC || volume.f_type == RAMFS_MAGIC);
}

}  // namespace tessera::tiering
