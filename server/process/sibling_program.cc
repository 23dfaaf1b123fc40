#include "server/process/sibling_program.h"

#include <unistd.h>

#include <climits>

#include "persistence/files/file_system.h"

namespace tessera {

std::string SiblingProgram(std::string_view name) {
  char own_path[PATH_MAX] = {};
  if (readlink("/proc/self/exe", own_path, sizeof own_path - 1) < 0) return std::string(name);
  const std::string path = persistence::JoinPath(persistence::DirectoryOf(own_path), name);
  return access(path.c_str(), X_OK) == 0 ? path : std::string(name);
}

}  // namespace tessera
