// Puts the shared settings (entries.h) into effect on this node. An entry is applied when it changes, and after each
// start. A command without CLUSTER APPLY can override it in between. Owned by SettingsShell; loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/settings/agent.h"
#include "protocol/error.h"
#include "server/cluster/settings/entries.h"
#include "server/config/config.h"
#include "server/execution/outdated_clients.h"
#include "server/execution/services.h"

namespace tessera {

// Whether this shared user is the default user, and lacks the configured password with which the nodes log in.
bool HasOutdatedPassword(const Services& services, const acl::User& user);

class LocalSettings {
 public:
  // Returns what this node must apply in place of an entry, or null for nothing.
  using Choose = std::function<const shared::Entry*(const shared::Entries::value_type& entry)>;
  LocalSettings(Services& services, Choose choose) : services_(services), choose_(std::move(choose)) {}

  // The error that the inner command would reply on this node. Changes nothing.
  Error Check(const shared::State& state, const shared::Change& change);

  // Applies the entries that are not in effect yet, and adds the users that this changes to `changed`. Functions and
  // some options wait while a dataset is loading. `is_late`: the node has missed these entries when they were decided.
  // Returns the first failure; the next call tries that entry again.
  Error Apply(cluster::settings::Agent& agent, bool is_late, ChangedUsers& changed);
  // Gives an option or a user this value on this node alone.
  void ApplyOwn(const std::string& entry, const std::string& value, ChangedUsers& changed);
  // Whether the nodes could share settings after the change.
  bool MayLogIn(const shared::Change& change) const;
  // Whether Apply has work that a change of this node's state has made possible.
  bool HasNewWork() const;
  // This member has lost its file, so it cannot know whether it has carried out the last FUNCTION FLUSH.
  void SkipMissedFlush() { skips_missed_flush_ = true; }
  // The node has loaded its files. Until then, Apply logs the entries that override its configuration.
  void EndStart() { starting_ = false; }
  void OnUsersLoaded(const shared::Entries& entries);

  // The names of the entries whose values this node does not have.
  std::vector<std::string> Lacking(const shared::Entries& entries);

 private:
  // Functions are part of the dataset. A primary applies them again after loading and after its promotion. A replica
  // applies only new changes, so that the reply of CLUSTER APPLY need not wait for the replication stream.
  enum class Role : uint8_t { kLoading, kReplica, kPrimary };

  Role role() const;
  bool MayPropagate() const;
  bool IsInEffect(std::string_view entry, const std::string& body);
  bool MustWait(std::string_view entry) const;
  // The own password is the one that this node's configuration gives to the default user.
  bool UndoesOwnPassword(const shared::Entries& entries, const std::string& entry, bool is_late) const;
  Error ApplyWithOwnPassword(const std::string& entry, std::string body);
  config::Config ConfigAfter(const shared::Change& change) const;
  Error ApplyEntry(cluster::settings::Agent& agent, bool is_late, const std::string& entry, const std::string& body);
  Error ApplyUser(std::string_view name, const std::string& body);
  Error ApplyOption(std::string_view name, const std::string& value);
  void ApplyToFunctions(const std::string& entry, const std::string& body);
  void PropagateFunctions();

  Services& services_;
  const Choose choose_;
  shared::Entries applied_;
  std::map<std::string, std::string> logged_failures_;
  std::set<std::string> unpropagated_;  // entries of functions
  Role applied_as_ = Role::kLoading;
  std::optional<bool> starts_open_;  // by its own configuration; known from the first Apply on
  bool starting_ = true, skips_missed_flush_ = false;
};

}  // namespace tessera
