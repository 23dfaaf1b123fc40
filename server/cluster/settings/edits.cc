#include "server/cluster/settings/edits.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <ranges>
#include <span>
#include <utility>
#include <vector>

#include "server/base/one_line.h"
#include "server/cluster/settings/shared_changes.h"
#include "server/config/password_hash.h"
#include "server/config/supervision.h"
#include "server/execution/user_file.h"
#include "server/records/log.h"

namespace tessera {
namespace {

constexpr std::string_view kRecordPrefix = "configured ";
constexpr std::string_view kUnnamed = "-";
// These divide the three parts of a record.
constexpr char kEarlierMark = ';', kOverwrittenMark = '|';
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

std::string_view From(char mark, std::string_view record) {
  return record.substr(std::min(record.find(mark), record.size()));
}

// As IsEdited. The operator may have meant a return to a former value, so the log says that it has no effect.
bool CheckForEdit(const cluster::settings::Saved& saved, const std::string& entry,
                  const std::optional<std::string>& value) {
  if (IsEdited(saved, entry, value)) return true;
  const std::string_view record = saved.last_applied.at(RecordName(entry));
  const bool is_user = shared::IsOfKind(entry, shared::kUser);
  const bool is_former = !record.substr(0, record.find(kEarlierMark)).contains(DigestOfValue(value));
  const auto stored = saved.state.entries.find(entry);
  const bool differs = stored == saved.state.entries.end() || stored->second.body != value.value_or("");
  if (is_former && differs)
    log::Warning(
        "The configuration has a former state of the {} {}. The shared one stays in force: change it with a command",
        is_user ? "user" : "option", OneLine(shared::OwnName(entry)));
  return false;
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

void ConfigurationEdits::NoteEdit(const cluster::settings::Saved& saved, const std::string& entry, const Values& values,
                                  const acl::Users& users) {
  const std::optional<std::string> value = ValueIn(values, entry);
  if (!MayReplaceEntry(entry, value, users)) return;
  pending_[entry] = value.value_or("");
  versions_[entry] = VersionIn(saved.state.entries, entry);
}

// What the same lines mean with the other value of acl-pubsub-default.
ConfigurationEdits::Values ConfigurationEdits::RulesWithOtherChannels() const {
  const config::Config& config = services_.config;
  acl::Users users(services_.commands);
  users.SetPubsubDefault(!config.acl_pubsub_default);
  users.default_user()->SetOnlyPassword(config.requirepass);
  if (!config.aclfile.empty()) (void)services_.user_file.Read(users);
  for (const config::UserLine& line : config.users)
    (void)users.Define(line.name, std::vector<std::string_view>(line.rules.begin(), line.rules.end()));
  return RulesOf(users);
}

void ConfigurationEdits::FindUserEdits(const cluster::settings::Saved& saved, const acl::Users& users) {
  const Values rules = RulesOf(users);
  for (const auto& [entry, text] : rules) configured_[entry] = {DigestOfValue(text)};
  channel_mark_ = ChannelMark(services_.config);
  std::optional<Values> other_rules;
  for (const std::string& entry : saved.state.entries | std::views::keys) {
    const auto record = saved.last_applied.find(RecordName(entry));
    if (!shared::IsOfKind(entry, shared::kUser) || record == saved.last_applied.end()) continue;
    const bool has_same_channels = record->second.contains(channel_mark_);
    if (!has_same_channels && !other_rules) other_rules = RulesWithOtherChannels();
    if (CheckForEdit(saved, entry, ValueIn(has_same_channels ? rules : *other_rules, entry)))
      NoteEdit(saved, entry, rules, users);
  }
}

void ConfigurationEdits::Start(const cluster::settings::Saved& saved) {
  users_at_start_.insert_range(RulesOf(services_.users) | std::views::keys);
  FindUserEdits(saved, services_.users);
  Values values;
  for (const auto& [name, value] : services_.options.stated()) values[shared::EntryName(shared::kOption, name)] = value;
  for (const auto& [entry, value] : values) configured_[entry] = {DigestOfValue(value)};
  for (const std::string& entry : EditableEntries(saved.state.entries)) {
    const auto record = saved.last_applied.find(RecordName(entry));
    if (record == saved.last_applied.end()) continue;
    for (const std::string_view digest : protocol::SplitWords(From(kOverwrittenMark, record->second), " |"))
      overwritten_[entry].emplace(digest);
    if (shared::IsOfKind(entry, shared::kOption) && CheckForEdit(saved, entry, ValueIn(values, entry)))
      NoteEdit(saved, entry, values, services_.users);
  }
}

void ConfigurationEdits::OnUsersRead(const cluster::settings::Saved& saved, const acl::Users& users) {
  const auto is_user = [](const auto& named) { return shared::IsOfKind(named.first, shared::kUser); };
  std::erase_if(configured_, is_user);
  std::erase_if(pending_, is_user);
  FindUserEdits(saved, users);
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
  return [this, written, decided] {
    // It is not known whether a user is from the file or from the command line, so its former rules are kept too.
    for (const auto& [entry, digest] : written)
      for (const std::string& former : configured_[entry])
        if (former != digest && shared::IsOfKind(entry, shared::kUser)) overwritten_[entry].insert(former);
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
    overwritten_.erase(entry);
  }
}

bool ConfigurationEdits::Overrides(std::string_view entry) const {
  return pending_.contains(entry) && shared::IsOfKind(entry, shared::kOption) &&
         !config::Options::IsSensitive(shared::OwnName(entry));
}

void ConfigurationEdits::RememberPasswords(const shared::Entries& entries) {
  Digests current;
  for (const auto& [name, entry] : entries) {
    const bool is_password =
        shared::IsOfKind(name, shared::kOption) && config::Options::IsSensitive(shared::OwnName(name));
    if (entry.body.empty() || !(is_password || shared::IsOfKind(name, shared::kUser))) continue;
    current[name].insert(DigestOfValue(entry.body));
    if (name != kDefaultUserEntry) continue;
    for (const std::string_view rule : protocol::SplitWords(entry.body, " "))
      if (rule.starts_with('#')) current[std::string(kRequirepassEntry)].emplace(rule.substr(1, kDigestDigits));
  }
  for (auto& [name, digests] : current) {
    if (const auto own = configured_.find(name); own != configured_.end() && own->second == digests)
      earlier_.erase(name);
    earlier_[name].merge(digests);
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
    const auto append = [&](const Digests& digests) {
      if (const auto found = digests.find(entry); found != digests.end())
        record += fmt::format(" {}", fmt::join(found->second, " "));
    };
    append(configured_);
    if (shared::IsOfKind(entry, shared::kUser)) record += fmt::format(" {}", channel_mark_);
    record += kEarlierMark;
    append(earlier_);
    record += kOverwrittenMark;
    append(overwritten_);
  }
  if (records != agent.saved().last_applied) agent.ChangeSaved().last_applied = std::move(records);
}

}  // namespace tessera
