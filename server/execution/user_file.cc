#include "server/execution/user_file.h"

#include <fmt/format.h>
#include <unistd.h>

#include <iterator>
#include <map>
#include <optional>
#include <sstream>
#include <string_view>
#include <vector>

#include "persistence/files/atomic_file.h"
#include "server/acl/users.h"
#include "server/config/config_file.h"
#include "server/config/options.h"
#include "server/config/supervision.h"
#include "server/records/log.h"

namespace tessera {
namespace {

// The operator has set a password, perhaps by TESSERA_PASSWORD, and does not expect an open server.
void WarnIfPasswordIsOverridden(const config::Config& config, const acl::Users& users) {
  if (!config.requirepass.empty() && users.default_user()->enters_freely())
    log::Warning("requirepass is set, but the rules of the user 'default' say nopass: clients need no password");
}

}  // namespace

UserFile::UserFile(config::Options& options, persistence::FileSystem& files, acl::Users& users)
    : options_(options), files_(files), users_(users) {
  const config::Config& config = options.config();
  users.SetPubsubDefault(config.acl_pubsub_default);
  users.default_user()->SetOnlyPassword(config.requirepass);
  for (const config::UserLine& line : config.users)  // they were checked when they were read
    (void)users.Define(line.name, std::vector<std::string_view>(line.rules.begin(), line.rules.end()));
  WarnIfPasswordIsOverridden(config, users);
  options.Subscribe({"requirepass"}, [this](const config::Config& now, const config::Config&) {
    users_.default_user()->SetOnlyPassword(now.requirepass);
    return std::string();
  });
  options.Subscribe({"acl-pubsub-default"}, [this](const config::Config& now, const config::Config&) {
    users_.SetPubsubDefault(now.acl_pubsub_default);
    return std::string();
  });
}

std::string UserFile::Read(acl::Users& users, const std::function<bool(std::string_view name)>& stays) const {
  const std::string& path = options_.config().aclfile;
  const auto text = persistence::ReadFile(files_, path);
  if (!text.ok()) return fmt::format("Error loading ACLs, opening file '{}': {}", path, text.status().reason());
  return users.Replace(*text, path, options_.config().requirepass, stays);
}

std::string UserFile::Load(const std::function<bool(std::string_view name)>& stays) {
  std::string error = Read(users_, stays);
  if (error.empty()) WarnIfPasswordIsOverridden(options_.config(), users_);
  return error;
}

FileWorker::Job UserFile::PrepareSave() const {
  // The nodes of one supervisor share the file, and save it at the same time.
  const std::string suffix = config::HasSupervisor() ? fmt::format(".tmp-{}", getpid()) : ".tmp";
  return [&files = files_, suffix, path = options_.config().aclfile,
          text = users_.Text()](const FileWorker::Progress& progress) -> Error {
    auto file = persistence::AtomicFile::Create(files, path, path + suffix, persistence::OpenMode::kCreateSecret);
    persistence::Status status = file.ok() ? file->Append(text) : file.status();
    if (status.ok()) status = file->Commit(progress);
    status = OverwriteIfNotReplaceable(status, files, path, text);
    if (status.ok()) return {};
    log::Warning("ACL SAVE failed: {}", status.text());
    return "ERR There was an error trying to save the ACLs: " + status.text();
  };
}

void UserFile::UpdateConfiguration() {
  config::Config& config = options_.mutable_config();
  config.users.clear();
  if (!config.aclfile.empty()) return;
  // The users that a start would have without any `user` line in the file. They need no line while they are unchanged.
  std::map<std::string, std::string> given = {
      {users_.default_user()->name(), users_.DefaultWith(config.requirepass).Text()}};
  for (const config::UserLine& line : options_.external_users()) {
    std::optional<acl::User> user;
    const std::vector<std::string_view> rules(line.rules.begin(), line.rules.end());
    given[line.name] = users_.Derive(line.name, nullptr, rules, user).empty() ? user->Text() : "";
    if (users_.Find(line.name) == nullptr) config.users.push_back({line.name, {std::string(config::kDeletedUserRule)}});
  }
  for (const auto& [name, user] : users_.all()) {
    if (const auto same = given.find(name); same != given.end() && same->second == user->Text()) continue;
    std::istringstream rules(user->Text());
    config.users.push_back({name, {std::istream_iterator<std::string>(rules), {}}});
  }
}

}  // namespace tessera
