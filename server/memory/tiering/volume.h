// The file system of tiering-dir. These functions block, so they are for the startup.
#pragma once

#include <cstdint>
#include <span>
#include <string>

namespace tessera::tiering {

// Half of the volume's free space, because the RDB and the AOF may need the other half. `own_paths` are their files or
// directories. Those on this volume count as free, or the result would be lower after a restart.
uint64_t DefaultFileBytes(const std::string& directory, std::span<const std::string> own_paths);

// True for a tmpfs or a ramfs.
bool IsVolumeInMemory(const std::string& directory);

}  // namespace tessera::tiering
