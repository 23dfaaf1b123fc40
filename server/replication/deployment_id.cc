#include "server/replication/deployment_id.h"

#include <fmt/format.h>

#include <utility>

#include "server/base/random.h"
#include "server/config/config.h"
#include "server/records/log.h"
#include "server/threads/disk_thread.h"

namespace tessera {
namespace {

constexpr size_t kDeploymentIdDigits = 40;

bool IsDeploymentId(std::string_view text) {
  return text.size() == kDeploymentIdDigits && text.find_first_not_of("0123456789abcdef") == text.npos;
}

std::string DeploymentIdFile(std::string_view dbfilename) { return fmt::format(".{}.id", dbfilename); }

// Writes in place, because the file is also the lock. It needs no sync: a lost ID only makes the tools refuse.
persistence::Status WriteDeploymentId(persistence::FileSystem& files, const std::string& path, const std::string& id) {
  const auto file = files.Open(path, persistence::OpenMode::kOverwrite);
  return file.ok() ? (*file)->Append(id + "\n") : file.status();
}

void LogUnsavedDeploymentId(const persistence::Status& status) {
  log::Notice("The deployment ID cannot be saved: {}", status.text());
}

}  // namespace

void DeploymentId::LoadIfSaved() {
  if (persistence::ReadFile(files_, DeploymentIdFile(config_.dbfilename)).ok()) LoadOrCreate();
}

void DeploymentId::LoadOrCreate() {
  if (config_.cluster_enabled || lock_ != nullptr) return;
  dir_ = config_.dir;
  dbfilename_ = config_.dbfilename;
  lock_ = std::make_shared<Lock>();
  const std::string path = DeploymentIdFile(dbfilename_);
  auto lock = files_.Lock(path);
  if (!lock.ok()) return LogUnsavedDeploymentId(lock.status());
  *lock_ = std::move(*lock);
  const auto text = persistence::ReadFile(files_, path);
  if (!text.ok()) return LogUnsavedDeploymentId(text.status());
  std::string id = text->substr(0, kDeploymentIdDigits);
  if (!IsDeploymentId(id)) {
    id = RandomId();
    if (const auto status = WriteDeploymentId(files_, path, id); !status.ok()) return LogUnsavedDeploymentId(status);
  }
  id_ = std::move(id);
}

void DeploymentId::AdoptFromPrimary(const std::string& id) {
  is_from_primary_ = IsDeploymentId(id);
  if (is_from_primary_ && std::exchange(id_, id) != id) Save();
}

void DeploymentId::Cron() {
  if (dir_ != config_.dir || dbfilename_ != config_.dbfilename) Save();
}

void DeploymentId::Save() {
  if (lock_ == nullptr || id_.empty()) return;
  dir_ = config_.dir;
  dbfilename_ = config_.dbfilename;
  const auto status = std::make_shared<persistence::Status>();
  const auto write = [&files = files_, held = lock_, path = DeploymentIdFile(dbfilename_), id = id_, status] {
    held->reset();
    auto lock = files.Lock(path);
    *status = lock.ok() ? WriteDeploymentId(files, path, id) : lock.status();
    if (lock.ok()) *held = std::move(*lock);
  };
  disk_.Run(write, [status] {
    if (!status->ok()) LogUnsavedDeploymentId(*status);
  });
}

}  // namespace tessera
