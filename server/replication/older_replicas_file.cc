#include "server/replication/older_replicas_file.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <memory>

#include "cluster/base/text.h"
#include "persistence/files/atomic_file.h"
#include "server/config/config.h"
#include "server/records/log.h"
#include "server/threads/disk_thread.h"

namespace tessera {
namespace {

constexpr int64_t kWriteAgainMs = 1000;
constexpr uint64_t kFileBytesMax = 64 << 10;

bool IsEndpoint(std::string_view line) {
  const size_t colon = line.rfind(':');
  uint16_t port = 0;
  return colon != std::string_view::npos && cluster::ParseNumber(line.substr(colon + 1), port);
}

}  // namespace

// Servers may share a directory. Cluster nodes then have different RDB files, and their ports may change. Other
// servers may have the same RDB file, and a replica knows them by one of their ports.
OlderReplicasFile::Paths OlderReplicasFile::CurrentPaths() const {
  const std::string prefix = persistence::JoinPath(config_.dir, "." + config_.dbfilename);
  if (config_.cluster_enabled) return {prefix + ".older-replicas"};
  Paths paths;
  for (const int64_t port : {config_.port, config_.tls_port})
    if (port != 0) paths.insert(fmt::format("{}.{}.older-replicas", prefix, port));
  return paths;
}

OlderReplicasFile::Endpoints OlderReplicasFile::Load() {
  start_paths_ = CurrentPaths();
  Endpoints endpoints;
  for (const std::string& path : start_paths_) {
    const auto text = persistence::ReadFile(files_, path, kFileBytesMax);
    if (!text.ok()) continue;
    saved_.paths.insert(path);
    for (const std::string_view line : cluster::Split(*text, '\n', /*skip_empty=*/true))
      if (IsEndpoint(line)) endpoints.emplace(line);
  }
  return endpoints;
}

void OlderReplicasFile::Update(const Endpoints& endpoints, int64_t now_ms) {
  if (is_writing_ || now_ms < retry_ms_) return;
  Contents wanted;
  if (!endpoints.empty()) {
    wanted = {CurrentPaths(), fmt::format("{}\n", fmt::join(endpoints, "\n"))};
    wanted.paths.insert(start_paths_.begin(), start_paths_.end());
  }
  if (wanted == saved_) return;
  is_writing_ = true;
  const auto status = std::make_shared<persistence::Status>();
  const auto write = [&files = files_, old_paths = saved_.paths, current = CurrentPaths(), wanted, status] {
    for (const std::string& path : wanted.paths) {
      const persistence::Status written = persistence::ReplaceFile(files, path, wanted.text);
      if (!written.ok() && current.contains(path)) *status = written;  // an earlier dir may be gone
    }
    for (const std::string& path : old_paths)
      if (!wanted.paths.contains(path)) static_cast<void>(files.Remove(path));
  };
  disk_.Run(write, [this, wanted, status, now_ms] {
    is_writing_ = false;
    saved_ = {wanted.paths, status->ok() ? wanted.text : ""};
    if (!status->ok() && retry_ms_ == 0)
      log::Notice("The list of replicas without hash field expiry cannot be saved: {}", status->text());
    retry_ms_ = status->ok() ? 0 : now_ms + kWriteAgainMs;
  });
}

}  // namespace tessera
