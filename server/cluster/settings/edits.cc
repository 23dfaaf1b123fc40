#include "server/cluster/settings/edits.h"

#include <algorithm>
#include <ranges>
#include <vector>

#include "server/cluster/settings/shared_changes.h"
#include "server/config/password_hash.h"
#include "server/config/supervision.h"

namespace tessera {
namespace {

constexpr std::string_view kRecordPrefix = "configured ";
constexpr std::string_view kUnnamed = "-";
constexpr std::string_view kRequirepassEntry = "orequirepass", kDefaultUserEntry = "udefault";

std::string RecordName(std::string_view entry) { return std::string(kRecordPrefix).append(entry); }

std::string DigestOfValue(const std::optional<std::string>& value) {
  constexpr size_t kDigits = 16;
  return value ? config::PasswordHash(*value).substr(0, kDigits) : std::string(kUnnamed);
}

std::optional<std::string> ValueIn(const ConfigurationEdits::Values& values, std::string_view entry) {
  const auto found = values.find(entry);
  return found == values.end() ? std::nullopt : std::optional(found->second);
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

// A default user that requirepass alone defines has no line. Otherwise a new password would replace its shared rules.
ConfigurationEdits::Values ConfigurationEdits::Users() const {
  Values users;
  for (const auto& [name, user] : services_.users.all()) users[shared::EntryName(shared::kUser, name)] = user->Text();
  if (services_.users.default_user()->Text() == services_.users.DefaultWith(services_.config.requirepass).Text())
    users.erase(std::string(kDefaultUserEntry));
  return users;
}

// An option that is no longer named has no new value, and no restart may open the server.
bool ConfigurationEdits::MayReplaceEntry(const std::string& entry) const {
  const std::optional<std::string> value = ValueIn(configured_, entry);
  if (entry == kDefaultUserEntry) return value && !services_.users.default_user()->enters_freely();
  if (entry == kRequirepassEntry) return RequirepassApplies(services_);
  if (shared::IsOfKind(entry, shared::kUser)) return true;
  // The supervisor shares that one itself, because it divides the memory first.
  if (entry == "omaxmemory" && config::HasSupervisor()) return false;
  return value && !(entry == "omasterauth" && value->empty());
}

void ConfigurationEdits::Start(const cluster::settings::Saved& saved) {
  configured_ = Users();
  for (const auto& [name, value] : services_.options.stated())
    configured_[shared::EntryName(shared::kOption, name)] = value;
  for (const std::string& entry : EditableEntries(saved.state.entries)) {
    const std::optional<std::string> value = ValueIn(configured_, entry);
    if (IsEdited(saved, entry, value) && MayReplaceEntry(entry)) pending_[entry] = value.value_or("");
  }
}

void ConfigurationEdits::Add(std::string_view option, const std::string& value) {
  const std::string entry = shared::EntryName(shared::kOption, option);
  configured_[entry] = pending_[entry] = value;
}

void ConfigurationEdits::OnWritten() {
  for (const auto& [entry, rules] : Users()) written_[entry].insert(DigestOfValue(rules));
  for (const config::Option& option : services_.options.definitions())
    if (shared::CanBeShared(option))
      written_[shared::EntryName(shared::kOption, option.name)].insert(
          DigestOfValue(config::OptionText(services_.config, option)));
  for (const std::string& entry : configured_ | std::views::keys)
    if (shared::IsOfKind(entry, shared::kUser) && services_.users.Find(shared::OwnName(entry)) == nullptr)
      written_[entry].emplace(kUnnamed);
}

void ConfigurationEdits::OnShared(const Values& edits) {
  std::erase_if(pending_, [&edits](const auto& edit) { return ValueIn(edits, edit.first) == edit.second; });
}

bool ConfigurationEdits::Overrides(std::string_view entry) const {
  return pending_.contains(entry) && shared::IsOfKind(entry, shared::kOption) &&
         !config::Options::IsSensitive(shared::OwnName(entry));
}

void ConfigurationEdits::Record(cluster::settings::Agent& agent) const {
  auto records = agent.saved().last_applied;
  std::erase_if(records, [this](const auto& record) {
    return record.first.starts_with(kRecordPrefix) && !pending_.contains(record.first.substr(kRecordPrefix.size()));
  });
  for (const std::string& entry : EditableEntries(agent.state().entries)) {
    if (pending_.contains(entry)) continue;
    std::string& record = records[RecordName(entry)] = DigestOfValue(ValueIn(configured_, entry));
    if (const auto written = written_.find(entry); written != written_.end())
      for (const std::string& digest : written->second) record.append(" ").append(digest);
  }
  if (records != agent.saved().last_applied) agent.ChangeSaved().last_applied = std::move(records);
}

}  // namespace tessera
