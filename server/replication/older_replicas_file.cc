#include "server/replication/older_replicas_file.h"

#include <fmt/format.h>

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
// servers may have the same RDB file, and their replicas know them by the port.
std::string OlderReplicasFile::Path() const {
  const int64_t port = config_.port != 0 ? config_.port : config_.tls_port;
  const std::string owner =
      config_.cluster_enabled ? config_.dbfilename : fmt::format("{}.{}", config_.dbfilename, port);
  return persistence::JoinPath(config_.dir, fmt::format(".{}.older-replicas", owner));
}

OlderReplicasFile::Endpoints OlderReplicasFile::Load() {
  const auto text = persistence::ReadFile(files_, Path(), kFileBytesMax);
  if (!text.ok()) return {};
  saved_ = {Path(), *text};
  Endpoints endpoints;
  for (const std::string_view line : cluster::Split(*text, '\n', /*skip_empty=*/true))
    if (IsEndpoint(line)) endpoints.emplace(line);
  return endpoints;
}

void OlderReplicasFile::Update(const Endpoints& endpoints, int64_t now_ms) {
  if (is_writing_ || now_ms < retry_ms_) return;
  const Contents wanted =
      endpoints.empty() ? Contents() : Contents{Path(), fmt::format("{}\n", fmt::join(endpoints, "\n"))};
  if (wanted == saved_) return;
  is_writing_ = true;
  const auto status = std::make_shared<persistence::Status>();
  const auto write = [&files = files_, old_path = saved_.path, wanted, status] {
    if (!wanted.path.empty()) *status = persistence::ReplaceFile(files, wanted.path, wanted.text);
    if (status->ok() && !old_path.empty() && old_path != wanted.path) static_cast<void>(files.Remove(old_path));
  };
  disk_.Run(write, [this, wanted, status, now_ms] {
    is_writing_ = false;
    if (status->ok()) saved_ = wanted;
    if (!status->ok() && retry_ms_ == 0)
      log::Notice("The list of replicas without hash field expiry cannot be saved: {}", status->text());
    retry_ms_ = status->ok() ? 0 : now_ms + kWriteAgainMs;
  });
}

}  // namespace tessera
