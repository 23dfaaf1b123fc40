#include "server/replication/deployment_id.h"

#include <fmt/format.h>

#include <cerrno>
#include <fstream>
#include <memory>
#include <utility>

#include "cluster/base/text.h"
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

// "PID START-TIME BOOT-ID", which no later process can have. Empty if the process has ended, or cannot be seen.
std::string DescribeProcess(std::string_view pid) {
  constexpr size_t kStartTimeField = 19;  // counted from the state, which follows the name
  std::string stat, boot;
  std::getline(std::ifstream(fmt::format("/proc/{}/stat", pid)), stat);
  std::getline(std::ifstream("/proc/sys/kernel/random/boot_id"), boot);
  const auto fields = cluster::Split(std::string_view(stat).substr(stat.rfind(')') + 1), ' ', true);
  if (fields.size() <= kStartTimeField || fields[0] == "Z") return "";
  return fmt::format("{} {} {}", stat.substr(0, stat.find(' ')), fields[kStartTimeField], boot);
}

bool IsOtherRunningProcess(std::string_view process) {
  return !process.empty() && process == DescribeProcess(process.substr(0, process.find(' '))) &&
         process != DescribeProcess("self");
}

struct SavedDeploymentId {
  persistence::Status status;
  std::string id, other_server;  // each may be empty
};

SavedDeploymentId ReadDeploymentId(persistence::FileSystem& files, const std::string& path) {
  const auto text = persistence::ReadFile(files, path);
  SavedDeploymentId saved;
  if (!text.ok()) {
    saved.status = text.status();
    return saved;
  }
  const auto lines = cluster::Split(*text, '\n', true);
  if (!lines.empty() && IsDeploymentId(lines[0])) saved.id = lines[0];
  if (lines.size() > 1 && IsOtherRunningProcess(lines[1])) saved.other_server = lines[1];
  return saved;
}

// Writes `id` unless another server uses the file. An empty `id` stands for the saved one, or else a new one.
SavedDeploymentId ClaimDeploymentId(persistence::FileSystem& files, const std::string& path, std::string id) {
  SavedDeploymentId saved = ReadDeploymentId(files, path);
  const bool is_missing = saved.status.code() == ENOENT;
  if (!saved.other_server.empty() || (!saved.status.ok() && !is_missing)) return saved;
  if (id.empty()) id = saved.id.empty() ? RandomId() : saved.id;
  // In place, so that a full disk does not matter. It needs no sync: a lost ID only makes the tools refuse.
  const auto file = files.Open(path, is_missing ? persistence::OpenMode::kCreate : persistence::OpenMode::kOverwrite);
  saved.status = file.ok() ? (*file)->Append(fmt::format("{}\n{}\n", id, DescribeProcess("self"))) : file.status();
  if (saved.status.ok()) saved.id = std::move(id);
  return saved;
}

void LogUnsavedDeploymentId(const persistence::Status& status) {
  if (!status.ok()) log::Notice("The deployment ID cannot be saved: {}", status.text());
}

}  // namespace

void DeploymentId::LoadIfSaved() {
  if (config_.cluster_enabled) return;
  SavedDeploymentId saved = ReadDeploymentId(files_, DeploymentIdFile(config_.dbfilename));
  id_ = std::move(saved.id);
  other_server_ = std::move(saved.other_server);
}

void DeploymentId::LoadOrCreate() {
  if (config_.cluster_enabled) return;
  has_started_ = true;
  dir_ = config_.dir;
  dbfilename_ = config_.dbfilename;
  SavedDeploymentId saved = ClaimDeploymentId(files_, DeploymentIdFile(dbfilename_), id_);
  LogUnsavedDeploymentId(saved.status);
  if (id_.empty()) id_ = std::move(saved.id);
  other_server_ = std::move(saved.other_server);
}

void DeploymentId::AdoptFromPrimary(const std::string& id) {
  is_from_primary_ = IsDeploymentId(id);
  if (is_from_primary_ && std::exchange(id_, id) != id) Save();
}

void DeploymentId::Cron() {
  if (!has_started_) return;
  const bool has_moved = dir_ != config_.dir || dbfilename_ != config_.dbfilename;
  if (has_moved && Get(false).empty()) id_.clear();  // it belongs to the other server
  if (has_moved || (!other_server_.empty() && !IsOtherRunningProcess(other_server_))) Save();
}

void DeploymentId::Save() {
  if (!has_started_ || id_.empty()) return;
  dir_ = config_.dir;
  dbfilename_ = config_.dbfilename;
  other_server_.clear();
  const auto saved = std::make_shared<SavedDeploymentId>();
  const auto claim = [&files = files_, path = DeploymentIdFile(dbfilename_), id = id_, saved] {
    *saved = ClaimDeploymentId(files, path, id);
  };
  disk_.Run(claim, [this, saved] {
    LogUnsavedDeploymentId(saved->status);
    if (saved->id == id_) other_server_ = saved->other_server;
  });
}

std::string_view DeploymentId::Get(bool as_replica) const {
  const bool has_id = is_from_primary_ || (!as_replica && !IsOtherRunningProcess(other_server_));
  return has_id ? id_ : std::string_view();
}

}  // namespace tessera
