// Finds the settings that the operator has edited in this node's configuration. An edited value replaces the shared
// entry of that setting, on all nodes.
//
// For each shared option and user, the node's file has a record: the digests of the values that are no edit.
//   - The value that the configuration is known to have.
//   - The passwords and rules that the entry has had during this run, since the configuration last had its value. A
//     configuration that was brought up to date once must not bring a revoked password back.
//   - The values that it had before this node wrote the file, since this node's last edit. Deployments often create the
//     file again, and that cannot be told from an edit that undoes the change.
// Without a record, nothing is known and the entry stays. Owned by SettingsShell; loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "cluster/settings/agent.h"
#include "server/cluster/settings/entries.h"
#include "server/config/options.h"
#include "server/execution/services.h"

namespace tessera {

// `value` is none if the configuration does not name the setting.
bool IsEdited(const cluster::settings::Saved& saved, std::string_view entry, const std::optional<std::string>& value);

// Whether requirepass is the password of the default user. A line for that user overrides it.
bool RequirepassApplies(const Services& services);

class ConfigurationEdits {
 public:
  using Values = std::map<std::string, std::string, std::less<>>;  // by the names of their entries
  enum class File : uint8_t { kConfiguration, kUsers };

  explicit ConfigurationEdits(const Services& services) : services_(services) {}

  // Before any entry is applied.
  void Start(const cluster::settings::Saved& saved);
  // ACL LOAD has read these users.
  void OnUsersRead(const cluster::settings::Saved& saved, const acl::Users& users);
  void OnPasswordFileChanged(std::string_view option, const std::string& password);
  // The values in effect are being written to the file. Call the result if that succeeds.
  std::function<void()> BeforeWriting(File file);

  // A deleted user has an empty value.
  const Values& pending() const { return pending_; }
  // Drops the edits whose entries have changed since they were found. It is not known which came later.
  void DropOvertaken(const shared::Entries& entries);
  void OnShared(const Values& edits);
  // Whether this node uses its own value until the edit is shared. The nodes must change their logins together.
  bool Overrides(std::string_view entry) const;

  // Brings the records up to date, except those of pending edits.
  void Record(cluster::settings::Agent& agent);

 private:
  using Digests = std::map<std::string, std::set<std::string>, std::less<>>;

  Values RulesOf(const acl::Users& users) const;
  bool MayReplaceEntry(const std::string& entry, const std::optional<std::string>& value,
                       const acl::Users& users) const;
  Values RulesWithOtherChannels() const;
  void FindUserEdits(const cluster::settings::Saved& saved, const acl::Users& users);
  void NoteEdit(const cluster::settings::Saved& saved, const std::string& entry, const Values& values,
                const acl::Users& users);
  void RememberPasswords(const shared::Entries& entries);

  const Services& services_;
  Digests configured_;  // several while a write may or may not have succeeded; none for a setting that is not named
  Digests overwritten_, earlier_;
  std::string_view channel_mark_;  // names the acl-pubsub-default with which the users were read
  std::set<std::string> users_at_start_;
  Values pending_;
  std::map<std::string, uint64_t> versions_;  // of the entries, when their edits were found
};

}  // namespace tessera
