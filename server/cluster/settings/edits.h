// Finds the settings that the operator has edited in this node's configuration. An edited value replaces the shared
// entry of that setting, on all nodes.
//
// For each shared option and user, the node's file has digests of the values that a start can find without an edit:
// that of the last start, and those that CONFIG REWRITE or ACL SAVE has written since. Without such a record, nothing
// is known and the entry stays. Owned by SettingsShell; loop thread.
#pragma once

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

// `value` is empty if the configuration does not name the setting.
bool IsEdited(const cluster::settings::Saved& saved, std::string_view entry, const std::optional<std::string>& value);

// Whether requirepass is the password of the default user. A line for that user overrides it.
bool RequirepassApplies(const Services& services);

class ConfigurationEdits {
 public:
  using Values = std::map<std::string, std::string, std::less<>>;  // by the names of their entries

  explicit ConfigurationEdits(const Services& services) : services_(services) {}

  // Before any entry is applied.
  void Start(const cluster::settings::Saved& saved);
  // A password file has changed.
  void Add(std::string_view option, const std::string& value);
  // The values in effect are being written to the configuration file or the ACL file.
  void OnWritten();

  // A deleted user has an empty value.
  const Values& pending() const { return pending_; }
  void OnShared(const Values& edits);
  // Whether this node uses its own value until the edit is shared. The nodes must change their logins together.
  bool Overrides(std::string_view entry) const;

  // Brings the records up to date, except those of pending edits.
  void Record(cluster::settings::Agent& agent) const;

 private:
  Values Users() const;
  bool MayReplaceEntry(const std::string& entry) const;

  const Services& services_;
  Values configured_, pending_;
  // The digests of all values that the server has written. A write may fail, so the earlier ones still count.
  std::map<std::string, std::set<std::string>, std::less<>> written_;
};

}  // namespace tessera
