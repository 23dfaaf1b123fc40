#include "server/process/open_files.h"

#include <sys/resource.h>

#include <algorithm>

#include "cluster/core.h"

namespace tessera {
namespace {

// For files, listeners and the node's own links. Redis keeps 32, and this server more where the system has them.
constexpr int64_t kOwnFilesMin = 32, kOwnFiles = 64;

int64_t FilesOfStrangers(bool in_cluster) { return in_cluster ? int64_t{cluster::kStrangersMax} : 0; }

int64_t LimitOnFiles() {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  return static_cast<int64_t>(std::min<rlim_t>(limit.rlim_cur, INT64_MAX));
}

}  // namespace

int64_t ReserveFiles(int64_t clients, bool in_cluster) {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  // A standalone server may join a failover group later.
  const auto wanted = static_cast<rlim_t>(clients + kOwnFiles + FilesOfStrangers(true) + kFilesBeyondMaxClients);
  if (limit.rlim_cur < wanted) {
    limit.rlim_cur = std::min(wanted, limit.rlim_max);
    setrlimit(RLIMIT_NOFILE, &limit);
  }
  return std::clamp<int64_t>(LimitOnFiles() - kOwnFilesMin - FilesOfStrangers(in_cluster), 0, clients);
}

int64_t FilesBeyondMaxClients(int64_t clients, bool in_cluster) {
  const int64_t left = LimitOnFiles() - clients - kOwnFiles - FilesOfStrangers(in_cluster);
  return std::clamp<int64_t>(left, 0, kFilesBeyondMaxClients);
}

}  // namespace tessera
