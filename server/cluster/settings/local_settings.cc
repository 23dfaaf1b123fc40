#include "server/cluster/settings/local_settings.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/base/clock.h"
#include "server/base/one_line.h"
#include "server/clients/clients.h"
#include "server/cluster/cluster_shell.h"
#include "server/config/options.h"
#include "server/config/supervision.h"
#include "server/execution/execution_unit.h"
#include "server/execution/permissions.h"
#include "server/execution/server_state.h"
#include "server/net/peer_client.h"
#include "server/records/log.h"
#include "server/records/stats.h"
#include "server/rows/command_table.h"
#include "server/scripting/scripts.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

using shared::IsOfKind;
using shared::OwnName;

constexpr std::string_view kDefaultUser = "default";

bool IsFunctionEntry(std::string_view entry) {
  return IsOfKind(entry, shared::kFunction) || entry == shared::kFunctionFlush;
}

// For the log.
std::string DescribeEntry(std::string_view entry) {
  const auto* kind = std::ranges::find(shared::kKindNames, entry[0], &shared::KindName::kind);
  return fmt::format("{} {}", kind == std::end(shared::kKindNames) ? "entry" : kind->name, OneLine(OwnName(entry)));
}

std::optional<acl::User> DefaultUserWith(const acl::Users& users, std::string_view rules) {
  std::optional<acl::User> user;
  shared::ParseUser(users, kDefaultUser, rules, user);
  return user;
}

// Whether the options name requirepass as the nodes' password, and these rules of the default user refuse it.
bool ContradictsRequirepass(const config::Config& config, const acl::User& user) {
  const bool is_for_nodes =
      config.masterauth.empty() || (config.masteruser.empty() && config.masterauth == config.requirepass);
  return !config.requirepass.empty() && is_for_nodes && user.is_on() && !user.MayEnter(config.requirepass);
}

}  // namespace

// LocalSettings::Check refuses rules that lock the nodes out. If these do, the configuration has changed after them.
bool HasOutdatedPassword(const Services& services, const acl::User& user) {
  const acl::User& local = *services.users.default_user();
  return services.bus->core().nodes().size() > 1 && user.name() == local.name() &&
         ContradictsRequirepass(services.config, user) && local.MayEnter(services.config.requirepass);
}

LocalSettings::Role LocalSettings::role() const {
  if (starting_ || services_.server_state.is_loading()) return Role::kLoading;
  return IsReplica(services_.bus->core().me()) || services_.server_state.is_replica() ? Role::kReplica : Role::kPrimary;
}

// A node that may have been replaced must not add to its replication stream, or its copy would look like the newest.
// During a failover, the offset must stay as it is.
bool LocalSettings::MayPropagate() const {
  const cluster::Core& core = services_.bus->core();
  return role() == Role::kPrimary && !services_.server_state.is_idle_member() && core.ok() &&
         !core.ComparesWithReplicas() && !core.ManualFailoverInProgress() &&
         !services_.clients.writes_paused(MonotonicUs() / 1000);
}

Error LocalSettings::Check(const shared::State& state, const shared::Change& change) {
  std::vector<std::string_view> options;
  std::vector<std::string> libraries;
  for (const auto& [entry, body] : change.bodies) {
    if (!body) continue;
    std::string error;
    std::optional<acl::User> user;
    if (IsOfKind(entry, shared::kUser)) error = shared::ParseUser(services_.users, OwnName(entry), *body, user);
    if (!error.empty()) return "ERR " + error;
    if (IsOfKind(entry, shared::kScript)) error = services_.scripts.Check(*body);
    if (!error.empty()) return error;
    if (IsOfKind(entry, shared::kOption)) options.insert(options.end(), {OwnName(entry), *body});
    if (IsOfKind(entry, shared::kFunction) && !body->empty()) libraries.push_back(*body);
  }
  if (!options.empty())
    if (Error error = services_.options.Set(options, {.trial = true})) return error;
  if (!libraries.empty() && role() != Role::kLoading) {
    const bool flush = change.bodies.contains(shared::kFunctionFlush);
    if (Error error = services_.scripts.functions().Add(libraries, {.flush = flush, .replace = true, .trial = true}))
      return error;
  }
  if (services_.bus->core().nodes().size() == 1) return {};
  if (!MayLogIn(change) && MayLogIn({})) {
    if (config::HasSupervisor()) return "ERR change the password of the default user with CONFIG SET requirepass";
    return "ERR after this change the nodes could not log in to each other. Change their password with CONFIG SET "
           "requirepass and masterauth, and see masteruser and protected-mode";
  }
  // A node that is behind gets the state and a change in one request.
  const auto limit = static_cast<size_t>(ConfigAfter(change).client_query_buffer_limit);
  const bool adds = std::ranges::any_of(change.bodies, [](const auto& entry) { return entry.second.has_value(); });
  if (adds && 3 * state.BytesAfter(change) > limit)
    return "ERR client-query-buffer-limit must be three times the size of the shared settings";
  return {};
}

config::Config LocalSettings::ConfigAfter(const shared::Change& change) const {
  config::Config config = services_.config;
  for (const auto& [entry, body] : change.bodies) {
    const config::Option* option = IsOfKind(entry, shared::kOption) ? services_.options.Find(OwnName(entry)) : nullptr;
    std::string ignored;
    if (option != nullptr && body) config::SetOptionFromText(config, *option, *body, ignored);
  }
  return config;
}

// The other nodes will have the same users as this one, so its own users show whether it could still log in there.
bool LocalSettings::MayLogIn(const shared::Change& change) const {
  const config::Config config = ConfigAfter(change);
  const auto find_user = [&](std::string_view name) {
    std::optional<acl::User> user;
    const auto set = change.bodies.find(shared::EntryName(shared::kUser, name));
    if (set != change.bodies.end() && set->second) {
      shared::ParseUser(services_.users, name, set->second.value_or(""), user);
    } else if (const auto present = services_.users.Find(name)) {
      user.emplace(*present);
      if (name == kDefaultUser && change.bodies.contains("orequirepass")) user->SetOnlyPassword(config.requirepass);
    }
    return user;
  };
  const std::optional<acl::User> default_user = find_user(kDefaultUser);
  const std::string& own_ip = services_.bus->core().me().endpoint.ip;
  const bool is_local = own_ip.starts_with("127.") || own_ip == "::1";
  if (!default_user ||
      (config.protected_mode == config::ProtectedMode::kYes && default_user->has_no_password() && !is_local))
    return false;
  // These nodes have a login of their own. But one that restarts would take such rules for outdated ones.
  if (config::HasSupervisor()) return !ContradictsRequirepass(config, *default_user);

  const PeerClient::Command login = PeerClient::LoginOf(config);
  const std::optional<acl::User> named = find_user(login.size() == 3 ? std::string_view(login[1]) : kDefaultUser);
  const bool is_accepted = !login.empty() && named && named->MayEnter(login.back());
  if (!is_accepted && !default_user->enters_freely()) return false;
  const acl::User& user = is_accepted ? *named : *default_user;
  const auto may_run = [&](std::initializer_list<std::string_view> command) {
    const CommandRow* row = services_.commands.FindInLog(command).row;
    return row != nullptr && services_.permissions.Explanation(user, *row, command, 0).empty();
  };
  return may_run({"CLUSTER", "SYNCSHARED", "-"}) && may_run({"ACL", "SETUSER", "-"});
}

// An entry from the file or from catching up may be older than the configuration. And any change of the default user
// shares all its rules, including a `nopass` that nobody has typed.
bool LocalSettings::UndoesOwnPassword(const shared::Entries& entries, const std::string& entry, bool is_late) const {
  if (starts_open_ == true || services_.users.default_user()->enters_freely()) return false;
  const std::string& body = entries.at(entry).body;
  const std::string* password = shared::BodyOf(entries, shared::kOption, "requirepass");
  if (entry == "orequirepass" || entry == "omasterauth")
    return is_late && body.empty() && password != nullptr && password->empty();
  if (!IsOfKind(entry, shared::kUser) || OwnName(entry) != kDefaultUser) return false;
  const std::optional<acl::User> user = DefaultUserWith(services_.users, body);
  if (!user) return false;
  if (!user->enters_freely()) return is_late && password == nullptr && HasOutdatedPassword(services_, *user);
  const auto before = applied_.find(entry);
  const auto former = DefaultUserWith(services_.users, before != applied_.end() ? before->second.body : "");
  return is_late || (former && former->enters_freely());
}

Error LocalSettings::ApplyWithOwnPassword(const std::string& entry, std::string body) {
  log::Warning(
      "This node keeps its configured password despite the shared {}. Run CLUSTER APPLY CONFIG SET requirepass to give "
      "all nodes the same",
      DescribeEntry(entry));
  if (!IsOfKind(entry, shared::kUser)) return {};
  const acl::User& present = *services_.users.default_user();
  body += present.is_on() ? " resetpass" : " resetpass off";
  for (const std::string& hash : present.password_hashes()) body.append(" #").append(hash);
  return ApplyUser(kDefaultUser, body);
}

bool LocalSettings::MustWait(std::string_view entry) const {
  if (role() != Role::kLoading) return false;
  const config::Option* option = IsOfKind(entry, shared::kOption) ? services_.options.Find(OwnName(entry)) : nullptr;
  return IsFunctionEntry(entry) || (option != nullptr && (option->flags & config::kDenyLoading) != 0);
}

bool LocalSettings::HasNewWork() const { return role() != applied_as_ || (!unpropagated_.empty() && MayPropagate()); }

Error LocalSettings::Apply(cluster::settings::Agent& agent, bool is_late, ChangedUsers& changed) {
  const shared::Entries& entries = agent.state().entries;
  if (!starts_open_) starts_open_ = services_.users.default_user()->enters_freely();
  const bool has_new_role = std::exchange(applied_as_, role()) != role();
  if (applied_as_ != Role::kPrimary) unpropagated_.clear();
  std::erase_if(applied_, [&](const auto& applied) {
    return !entries.contains(applied.first) || (has_new_role && IsOfKind(applied.first, shared::kFunction));
  });

  Error first_failure;
  for (const auto& stored : entries) {
    const shared::Entry* chosen = choose_(stored);
    if (chosen == nullptr) continue;
    const std::string& name = stored.first;
    const shared::Entry& entry = *chosen;
    const auto known = applied_.find(name);
    if ((known != applied_.end() && known->second == entry) || MustWait(name)) continue;
    const bool concerns_user = IsOfKind(name, shared::kUser) || name == "orequirepass";
    const bool keeps_password = UndoesOwnPassword(entries, name, is_late || starting_);
    if ((concerns_user || starting_) && !IsInEffect(name, entry.body)) {
      const auto user = services_.users.Find(IsOfKind(name, shared::kUser) ? OwnName(name) : kDefaultUser);
      if (concerns_user && user != nullptr) changed.insert(user);
      if (starting_ && !keeps_password && (IsOfKind(name, shared::kOption) || (concerns_user && user != nullptr)))
        log::Notice("The shared {} overrides this node's configuration", DescribeEntry(name));
    }
    const Error error = keeps_password ? ApplyWithOwnPassword(name, entry.body)
                                       : ApplyEntry(agent, is_late || has_new_role, name, entry.body);
    if (!error) {
      applied_[name] = entry;
      logged_failures_.erase(name);
      continue;
    }
    // The error of a rule may quote a password's hash.
    if (std::exchange(logged_failures_[name], error.text()) != error.text())
      log::Warning("Cannot apply the shared {}: {}", DescribeEntry(name),
                   IsOfKind(name, shared::kUser) ? "this version rejects its rules" : OneLine(error.text()));
    if (!first_failure) first_failure = error;
  }
  if (!unpropagated_.empty() && MayPropagate()) PropagateFunctions();
  return first_failure;
}

void LocalSettings::ApplyOwn(const std::string& entry, const std::string& value, ChangedUsers& changed) {
  if (IsInEffect(entry, value)) return;
  const bool is_user = IsOfKind(entry, shared::kUser);
  if (const auto user = services_.users.Find(OwnName(entry)); is_user && user != nullptr) changed.insert(user);
  if (is_user ? ApplyUser(OwnName(entry), value) : ApplyOption(OwnName(entry), value))
    log::Warning("Cannot apply the configured {}", DescribeEntry(entry));
}

Error LocalSettings::ApplyEntry(cluster::settings::Agent& agent, bool is_late, const std::string& entry,
                                const std::string& body) {
  const auto last = agent.saved().last_applied.find(entry);
  const bool is_new = last == agent.saved().last_applied.end() || last->second != body;
  if (IsOfKind(entry, shared::kUser)) return ApplyUser(OwnName(entry), body);
  if (IsOfKind(entry, shared::kOption)) {
    if (Error error = ApplyOption(OwnName(entry), body)) return error;
    if (entry == shared::kAppendOnly && is_new) agent.ChangeSaved().last_applied[entry] = body;
  } else if (IsOfKind(entry, shared::kScript)) {
    // A retry would fail too, and so would every later change of the settings if this were an error.
    if (std::string error; services_.scripts.Load(body, &error).empty())
      log::Warning("The shared {} is kept, but cannot be used: {}", DescribeEntry(entry), OneLine(error));
  } else if (entry == shared::kScriptFlush) {
    services_.scripts.Flush();
  } else if (IsOfKind(entry, shared::kFunction) || (entry == shared::kFunctionFlush && is_new)) {
    if (entry == shared::kFunctionFlush) agent.ChangeSaved().last_applied[entry] = body;
    // A replica may already have what its primary has loaded after this entry.
    const bool skips = applied_as_ == Role::kReplica || (entry == shared::kFunctionFlush && skips_missed_flush_);
    if (!is_late || !skips) ApplyToFunctions(entry, body);
  }
  return {};
}

Error LocalSettings::ApplyUser(std::string_view name, const std::string& body) {
  acl::Users& users = services_.users;
  if (body.empty()) {
    if (name != kDefaultUser) users.Delete(name);
    return {};
  }
  const std::string error = users.Define(name, protocol::SplitWords(body, " "));
  if (error.empty()) return {};
  // The user's old password must not go on working.
  constexpr std::string_view kOff[] = {"off"};
  users.Change(name, kOff);
  return "ERR " + error;
}

Error LocalSettings::ApplyOption(std::string_view name, const std::string& value) {
  const std::string_view pair[] = {name, value};
  if (Error error = services_.options.Set(pair, {})) return error;
  // A file may have given the default user another password, although the option has this value.
  if (name == "requirepass") services_.users.default_user()->SetOnlyPassword(value);
  return {};
}

void LocalSettings::ApplyToFunctions(const std::string& entry, const std::string& body) {
  FunctionLibraries& functions = services_.scripts.functions();
  if (entry == shared::kFunctionFlush) {
    services_.keyspace.functions().Clear();
  } else if (body.empty()) {
    functions.Delete(OwnName(entry));
  } else if (!IsInEffect(entry, body)) {
    functions.Take({FunctionLibraries::WithPlainName(body)}, /*flush=*/false);
  }
  if (applied_as_ == Role::kPrimary) unpropagated_.insert(entry);
}

// Sends the libraries as they are now, because a client may have changed them since.
void LocalSettings::PropagateFunctions() {
  const auto send = [this](std::initializer_list<std::string_view> command) { services_.unit.Propagate(0, command); };
  const std::set<std::string> entries = std::exchange(unpropagated_, {});
  services_.unit.Begin();
  if (entries.contains(std::string(shared::kFunctionFlush))) {
    send({"FUNCTION", "FLUSH"});
    for (const std::string& code : services_.keyspace.functions().items()) send({"FUNCTION", "LOAD", "REPLACE", code});
  } else {
    for (const std::string& entry : entries) {
      const std::string* code = services_.scripts.functions().CodeOf(OwnName(entry));
      code != nullptr ? send({"FUNCTION", "LOAD", "REPLACE", *code}) : send({"FUNCTION", "DELETE", OwnName(entry)});
    }
  }
  ++services_.stats.dirty;
  services_.unit.End();
}

void LocalSettings::OnUsersLoaded(const shared::Entries& entries) {
  const std::string* password = shared::BodyOf(entries, shared::kOption, "requirepass");
  if (password != nullptr && !password->empty() && shared::BodyOf(entries, shared::kUser, kDefaultUser) == nullptr)
    services_.users.default_user()->SetOnlyPassword(*password);
}

bool LocalSettings::IsInEffect(std::string_view entry, const std::string& body) {
  const std::string_view name = OwnName(entry);
  if (IsOfKind(entry, shared::kUser)) {
    const auto user = services_.users.Find(name);
    return (user == nullptr ? std::string() : user->Text()) == body;
  }
  if (IsOfKind(entry, shared::kOption)) {
    const config::Option* option = services_.options.Find(name);
    config::Config wanted = services_.config;
    std::string error;
    return option != nullptr && config::SetOptionFromText(wanted, *option, body, error) &&
           config::OptionText(wanted, *option) == config::OptionText(services_.config, *option);
  }
  if (IsOfKind(entry, shared::kFunction)) {
    if (role() == Role::kLoading) return false;
    const std::string* code = services_.scripts.functions().CodeOf(name);
    return code == nullptr ? body.empty() : !body.empty() && *code == FunctionLibraries::WithPlainName(body);
  }
  return !IsOfKind(entry, shared::kScript) || services_.scripts.Has(name);
}

std::vector<std::string> LocalSettings::Lacking(const shared::Entries& entries) {
  std::vector<std::string> lacking;
  for (const auto& stored : entries)
    if (const shared::Entry* entry = choose_(stored); entry != nullptr && !IsInEffect(stored.first, entry->body))
      lacking.push_back(stored.first);
  return lacking;
}

}  // namespace tessera
