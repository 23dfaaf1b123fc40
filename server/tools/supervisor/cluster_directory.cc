#include "server/tools/supervisor/cluster_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

#include "cluster/base/text.h"
#include "persistence/files/atomic_file.h"
#include "server/base/clock.h"
#include "server/base/random.h"
#include "server/cluster/settings/edits.h"
#include "server/cluster/settings/entries.h"
#include "server/config/text_file.h"
#include "server/config/volumes.h"
#include "server/tools/backup/backup_directory.h"
#include "server/tools/supervisor/port_claim.h"

namespace tessera::tools::supervisor {
namespace {

using persistence::JoinPath;

constexpr std::string_view kRemovedNode = "removed-node", kRunLockFile = "run.lock", kRunPortFile = "run.port";

}  // namespace

std::string NameOfNode(int number) { return fmt::format("node-{}", number); }

std::string ClusterDirectory::SecretPath() const { return JoinPath(path_, "run.secret"); }
std::string ClusterDirectory::NodePath(int number) const { return JoinPath(path_, NameOfNode(number)); }

Error ClusterDirectory::Open() {
  live_since_ = SharedSettings().state.stamp.version + 1;
  std::error_code failure;
  std::filesystem::create_directories(path_, failure);
  if (failure) return fmt::format("cannot create {}: {}", path_, failure.message());
  if (Error error = RefuseOtherData()) return error;
  auto lock = files_.Lock(JoinPath(path_, kRunLockFile));
  if (!lock.ok() && lock.status().code() == EWOULDBLOCK) return "another cluster is running from " + path_;
  if (!lock.ok()) return lock.status().text();
  lock_ = std::move(*lock);
  if (std::filesystem::exists(SecretPath(), failure)) return DeleteRemovedNode();
  return ReplaceFile(files_, SecretPath(), RandomId(), persistence::OpenMode::kCreateSecret).text();
}

Error ClusterDirectory::SavePort(int port) {
  const std::string path = JoinPath(path_, kRunPortFile), text = std::to_string(port);
  if (config::ReadFile(path) == text) return {};  // a full disk must not prevent a restart
  return ReplaceFile(files_, path, text).text();
}

// Without the claim, the cluster may be in a container, and the port may lead to another server from here.
int ClusterDirectory::PortIfRunning() {
  uint16_t port = 0;
  const std::string text = config::ReadFile(JoinPath(path_, kRunPortFile)).value_or("");
  if (!cluster::ParseNumber(text, port) || !PortClaim::IsTaken(port)) return 0;
  return files_.Lock(JoinPath(path_, kRunLockFile)).status().code() == EWOULDBLOCK ? port : 0;
}

Error ClusterDirectory::RefuseOtherData() const {
  if (!NodeNumbers().empty()) {
    if (access(SecretPath().c_str(), F_OK) == 0) return {};
    return path_ + " holds nodes that this command has not created. Use another directory";
  }
  if (!config::HoldsData(path_)) return {};
  return path_ +
         " holds the data of a single server. Start the cluster in an empty directory, and load that data with "
         "'tessera-cluster restore'";
}

std::set<int> ClusterDirectory::NodeNumbers() const {
  std::set<int> numbers;
  for (const std::string& name : NamesIn(path_)) {
    uint16_t number = 0;
    if (cluster::ParseNumber(name.substr(name.find('-') + 1), number) && number > 0 && name == NameOfNode(number))
      numbers.insert(number);
  }
  return numbers;
}

Error ClusterDirectory::AddNode(int number) {
  if (Error error = files_.MakeDirectory(NodePath(number)).text()) return error;
  return files_.SyncDirectory(path_).text();
}

Error ClusterDirectory::RemoveNode(int number) {
  // The other nodes have written its keys, but may not have synced them yet.
  if (Error error = SyncAllFiles()) return error;
  if (Error error = DeleteRemovedNode()) return error;
  if (Error error = files_.Rename(NodePath(number), JoinPath(path_, kRemovedNode)).text()) return error;
  if (Error error = files_.SyncDirectory(path_).text()) return error;
  return DeleteRemovedNode();
}

Error ClusterDirectory::SetAside(int number, std::initializer_list<std::string_view> names, std::string& place) {
  const std::string node = NodePath(number), aside = JoinPath(node, "damaged-" + BackupTimeOf(UnixUs() / 1000));
  for (const std::string_view name : names) {
    const std::string path = JoinPath(node, name);
    std::error_code ignored;
    if (!std::filesystem::is_regular_file(path, ignored) && NamesIn(path).empty()) continue;
    if (Error error = MakePrivateDirectory(aside)) return error;
    if (Error error = files_.Rename(path, JoinPath(aside, name)).text()) return error;
    place = aside;
  }
  return files_.SyncDirectory(node).text();
}

// syncfs would also wait for the files of other programs.
Error ClusterDirectory::SyncAllFiles() const {
  for (const int number : NodeNumbers()) {
    std::error_code failure;
    for (std::filesystem::recursive_directory_iterator file(NodePath(number), failure), end; file != end;
         file.increment(failure)) {
      const int fd = open(file->path().c_str(), O_RDONLY | O_CLOEXEC);
      const int result = fd >= 0 && fsync(fd) == 0 ? 0 : errno;
      if (fd >= 0) close(fd);
      if (result != 0 && result != ENOENT)
        return fmt::format("cannot sync {}: {}", file->path().string(), std::strerror(result));
    }
    if (failure) return fmt::format("cannot read {}: {}", NodePath(number), failure.message());
  }
  return {};
}

Error ClusterDirectory::DeleteRemovedNode() const {
  const std::string path = JoinPath(path_, kRemovedNode);
  std::error_code failure;
  std::filesystem::remove_all(path, failure);
  return failure ? fmt::format("cannot delete {}: {}", path, failure.message()) : "";
}

std::string ClusterDirectory::ReadNodeFile(int number, std::string_view name) const {
  return config::ReadFile(JoinPath(NodePath(number), name)).value_or("");
}

Error ClusterDirectory::WriteNodeFile(int number, std::string_view name, std::string_view text) {
  if (ReadNodeFile(number, name) == text) return {};
  return ReplaceFile(files_, JoinPath(NodePath(number), name), text).text();
}

std::optional<cluster::shape::Shape> ClusterDirectory::DeclaredShape() const {
  const std::string text = ReadNodeFile(1, fmt::format("{}.shape", kClusterConfigFile));
  cluster::shape::SavedState saved;
  if (text.empty() || !FromText(text, saved)) return std::nullopt;
  return saved.declaration.shape;
}

cluster::settings::Saved ClusterDirectory::SharedSettings() const {
  cluster::settings::Saved saved;
  return Decode(ReadNodeFile(1, fmt::format("{}.shared", kClusterConfigFile)), saved) ? saved
                                                                                      : cluster::settings::Saved();
}

std::optional<std::string> ClusterDirectory::SharedOption(std::string_view name,
                                                          const std::optional<std::string>& configured) const {
  const cluster::settings::Saved saved = SharedSettings();
  if (configured && IsEdited(saved, shared::EntryName(shared::kOption, name), configured)) return std::nullopt;
  const std::string* value = shared::OptionInForce(saved.state.entries, name, live_since_);
  return value != nullptr ? std::optional(*value) : std::nullopt;
}

}  // namespace tessera::tools::supervisor
