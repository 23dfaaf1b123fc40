#include "server/cluster/settings/edits.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <ranges>
#include <span>
#include <utility>
#include <vector>

#include "server/cluster/settings/shared_changes.h"
#include "server/config/password_hash.h"
#include "server/config/supervision.h"

namespace tessera {
namespace {

constexpr std::string_view kRecordPrefix = "configured ";
constexpr std::string_view kUnnamed = "-";
constexpr size_t kDigestDigits = 16;
constexpr std::string_view kRequirepassEntry = "orequirepass", kDefaultUserEntry = "udefault";

std::string RecordName(std::string_view entry) { return std::string(kRecordPrefix).append(entry); }

std::string DigestOfValue(const std::optional<std::string>& value) {
  return value ? config::PasswordHash(*value).substr(0, kDigestDigits) : std::string(kUnnamed);
}

std::optional<std::string> ValueIn(const ConfigurationEdits::Values& values, std::string_view entry) {
  const auto found = values.find(entry);
  return found == values.end() ? std::nullopt : std::optional(found->second);
}

// The option changes the rules of users whose lines are the same.
std::string_view ChannelMark(const config::Config& config) {
  return config.acl_pubsub_default ? "allchannels" : "resetchannels";
}

uint64_t VersionIn(const shared::Entries& entries, const std::string& entry) {
  const auto found = entries.find(entry);
  return found == entries.end() ? 0 : found->second.version;
}

// The entry of the default user has its password too, so it stands for requirepass.
std::vector<std::string> EditableEntries(const shared::Entries& entries) {
  std::vector<std::string> names;
  for (const std::string& name : entries | std::views::keys)
    if (shared::IsOfKind(name, shared::kOption) || shared::IsOfKind(name, shared::kUser)) names.push_back(name);
  if (entries.contains(kDefaultUserEntry) && !entries.contains(kRequirepassEntry))
    names.emplace_back(kRequirepassEntry);
  return names;
}

}  // namespace

bool IsEdited(const cluster::settings::Saved& saved, std::string_view entry, const std::optional<std::string>& value) {
  const auto record = saved.last_applied.find(RecordName(entry));
  return record != saved.last_applied.end() && !record->second.contains(DigestOfValue(value));
}

bool RequirepassApplies(const Services& services) {
  const acl::User& user = *services.users.default_user();
  return user.password_hashes() == std::vector{config::PasswordHash(services.config.requirepass)};
}

// A default user that the configured requirepass defines has no line. Otherwise a new password would replace its rules.
ConfigurationEdits::Values ConfigurationEdits::RulesOf(const acl::Users& users) const {
  Values rules;
  for (const auto& [name, user] : users.all()) rules[shared::EntryName(shared::kUser, name)] = user->Text();
  const std::string password = ValueIn(services_.options.stated(), "requirepass").value_or("");
  if (users.default_user()->Text() == users.DefaultWith(password).Text()) rules.erase(std::string(kDefaultUserEntry));
  return rules;
}

// An option that is no longer named has no new value, and no restart may open the server.
bool ConfigurationEdits::MayReplaceEntry(const std::string& entry, const std::optional<std::string>& value,
                                         const acl::Users& users) const {
  if (entry == kDefaultUserEntry) return value && !users.default_user()->enters_freely();
  if (entry == kRequirepassEntry) return RequirepassApplies(services_);
  if (shared::IsOfKind(entry, shared::kUser)) return true;
  // The supervisor shares that one itself, because it divides the memory first.
  if (entry == "omaxmemory" && config::HasSupervisor()) return false;
  return value && !(entry == "omasterauth" && value->empty());
}

void ConfigurationEdits::FindEdit(const cluster::settings::Saved& saved, const std::string& entry, const Values& values,
                                  const acl::Users& users) {
  const std::optional<std::string> value = ValueIn(values, entry);
  if (!IsEdited(saved, entry, value) || !MayReplaceEntry(entry, value, users)) return;
  if (value && shared::IsOfKind(entry, shared::kUser) &&
      !saved.last_applied.at(RecordName(entry)).contains(channel_mark_))
    return;
  pending_[entry] = value.value_or("");
  versions_[entry] = VersionIn(saved.state.entries, entry);
}

void ConfigurationEdits::Start(const cluster::settings::Saved& saved) {
  channel_mark_ = ChannelMark(services_.config);
  Values values = RulesOf(services_.users);
  users_at_start_.insert_range(values | std::views::keys);
  for (const auto& [name, value] : services_.options.stated()) values[shared::EntryName(shared::kOption, name)] = value;
  for (const auto& [entry, value] : values) configured_[entry] = {DigestOfValue(value)};
  for (const std::string& entry : EditableEntries(saved.state.entries)) FindEdit(saved, entry, values, services_.users);
}

void ConfigurationEdits::OnUsersRead(cluster::settings::Agent& agent, const acl::Users& users) {
  const Values values = RulesOf(users);
  const auto is_user = [](const auto& named) { return shared::IsOfKind(named.first, shared::kUser); };
  // No start has created this file again.
  std::erase_if(overwritten_, is_user);
  Record(agent);
  const cluster::settings::Saved& saved = agent.saved();
  channel_mark_ = ChannelMark(services_.config);
  std::erase_if(configured_, is_user);
  std::erase_if(pending_, is_user);
  for (const auto& [entry, value] : values) configured_[entry] = {DigestOfValue(value)};
  for (const auto& named : saved.state.entries)
    if (is_user(named)) FindEdit(saved, named.first, values, users);
}

// Another node's file may have had this password, and a later one, before.
void ConfigurationEdits::OnPasswordFileChanged(std::string_view option, const std::string& password) {
  const std::string entry = shared::EntryName(shared::kOption, option);
  configured_[entry] = {DigestOfValue(password)};
  versions_.erase(entry);
  pending_.erase(entry);
  if (!earlier_[entry].contains(DigestOfValue(password))) pending_[entry] = password;
}

std::function<void()> ConfigurationEdits::BeforeWriting(File file) {
  const config::Options& options = services_.options;
  Values written, decided;  // the command line overrides the configuration file
  if (file == File::kUsers || services_.config.aclfile.empty()) {
    Values rules = RulesOf(services_.users);
    for (const std::string& entry : configured_ | std::views::keys)
      if (shared::IsOfKind(entry, shared::kUser)) written[entry] = kUnnamed;
    for (const auto& [entry, text] : rules) written[entry] = DigestOfValue(text);
    for (const auto& user : written)
      if (file == File::kUsers || !users_at_start_.contains(user.first)) decided.insert(user);
  }
  for (const config::Option& option :
       file == File::kConfiguration ? options.definitions() : std::span<const config::Option>()) {
    const std::string text = config::OptionText(services_.config, option),
                      entry = shared::EntryName(shared::kOption, option.name);
    const bool gets_line = configured_.contains(entry) || text != option.initial;
    if (!gets_line || !shared::CanBeShared(option)) continue;
    written[entry] = DigestOfValue(text);
    if (!options.OverridesFile(option.name)) decided[entry] = written[entry];
  }
  for (const auto& [entry, digest] : written)
    configured_.try_emplace(entry, std::set{std::string(kUnnamed)}).first->second.insert(digest);
  return [this, decided] {
    for (const auto& [entry, digest] : decided) overwritten_[entry].merge(std::exchange(configured_[entry], {digest}));
  };
}

void ConfigurationEdits::DropOvertaken(const shared::Entries& entries) {
  std::erase_if(pending_, [&](const auto& edit) {
    const auto version = versions_.find(edit.first);
    return version != versions_.end() && version->second != VersionIn(entries, edit.first);
  });
}

void ConfigurationEdits::OnShared(const Values& edits) {
  for (const auto& [entry, value] : edits) {
    if (ValueIn(pending_, entry) != value) continue;
    pending_.erase(entry);
    // The operator keeps this setting in the configuration, so a return to an earlier value is a rollback.
    earlier_.erase(entry);
  }
}

bool ConfigurationEdits::Overrides(std::string_view entry) const {
  return pending_.contains(entry) && shared::IsOfKind(entry, shared::kOption) &&
         !config::Options::IsSensitive(shared::OwnName(entry));
}

void ConfigurationEdits::RememberPasswords(const shared::Entries& entries) {
  for (const auto& [name, entry] : entries) {
    const bool is_password =
        shared::IsOfKind(name, shared::kOption) && config::Options::IsSensitive(shared::OwnName(name));
    if (entry.body.empty() || !(is_password || shared::IsOfKind(name, shared::kUser))) continue;
    earlier_[name].insert(DigestOfValue(entry.body));
    if (name != kDefaultUserEntry) continue;
    for (const std::string_view rule : protocol::SplitWords(entry.body, " "))
      if (rule.starts_with('#')) earlier_[std::string(kRequirepassEntry)].emplace(rule.substr(1, kDigestDigits));
  }
}

void ConfigurationEdits::Record(cluster::settings::Agent& agent) {
  RememberPasswords(agent.state().entries);
  auto records = agent.saved().last_applied;
  std::erase_if(records, [this](const auto& record) {
    return record.first.starts_with(kRecordPrefix) && !pending_.contains(record.first.substr(kRecordPrefix.size()));
  });
  for (const std::string& entry : EditableEntries(agent.state().entries)) {
    if (pending_.contains(entry)) continue;
    std::string& record = records[RecordName(entry)] = configured_.contains(entry) ? "" : kUnnamed;
    for (const Digests* digests : {&configured_, &overwritten_, &earlier_})
      if (const auto found = digests->find(entry); found != digests->end())
        record += fmt::format(" {}", fmt::join(found->second, " "));
    if (shared::IsOfKind(entry, shared::kUser)) record += fmt::format(" {}", channel_mark_);
  }
  if (records != agent.saved().last_applied) agent.ChangeSaved().last_applied = std::move(records);
}

}  // namespace tessera
