#include "server/acl/selector.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <limits>
#include <optional>

#include "protocol/args.h"
#include "protocol/ascii.h"
#include "protocol/glob.h"
#include "protocol/number.h"
#include "server/acl/module_names.h"
#include "server/rows/categories.h"

namespace tessera::acl {
namespace {

constexpr std::string_view kSyntax = "Syntax error";
constexpr std::string_view kUnknown = "Unknown command or category name in ACL";
constexpr std::string_view kAfterAllKeys =
    "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid "
    "and does not have any effect. Try "
    "'resetkeys' to start with an empty list of patterns";
constexpr std::string_view kAfterAllChannels =
    "Adding a pattern after the * pattern (or the 'allchannels' flag) is not "
    "valid and does not have any effect. Try "
    "'resetchannels' to start with an empty list of channels";

// Rules stand between spaces, in files too.
bool BreaksRules(std::string_view text) {
  return text.find_first_of(std::string_view(" \t\n\v\f\r\0", 7)) != text.npos;
}

}  // namespace

// ---- rules

std::string_view Selector::Apply(std::string_view rule) {
  bool known = true;
  const std::string_view error = ApplyRule(rule, known);
  if (known) return error;
  if (rule.empty() || BreaksRules(rule)) return kSyntax;
  switch (rule[0]) {
    case '~':
      if (rule == "~*") return ApplyRule("allkeys", known);
      return AddKeys(rule.substr(1), kReads | kWrites);
    case '%':
      return AddKeysByAccess(rule.substr(1));
    case '&':
      return AddChannels(rule.substr(1));
    case '+':
      return SetCommands(true, protocol::LowerAscii(rule.substr(1)));
    case '-':
      return SetCommands(false, protocol::LowerAscii(rule.substr(1)));
    default:
      return protocol::EqualsIgnoreCase(rule.substr(0, 3), "db=") ? SetDatabases(rule.substr(3)) : kSyntax;
  }
}

std::string_view Selector::ApplyRule(std::string_view word, bool& known) {
  const auto is = [word](std::string_view name) { return protocol::EqualsIgnoreCase(word, name); };
  if (is("allkeys")) {
    all_keys_ = refuses_key_patterns_ = true;
    keys_.clear();
  } else if (is("resetkeys")) {
    all_keys_ = refuses_key_patterns_ = false;
    keys_.clear();
  } else if (is("allchannels")) {
    all_channels_ = true;
    channels_.clear();
  } else if (is("resetchannels")) {
    all_channels_ = false;
    channels_.clear();
  } else if (is("allcommands")) {
    ClearCommands(true);
  } else if (is("nocommands")) {
    ClearCommands(false);
  } else if (is("alldbs")) {
    all_databases_ = true;
    databases_.clear();
  } else if (is("resetdbs")) {
    all_databases_ = false;
    databases_.clear();
  } else {
    known = false;
  }
  return {};
}

std::string_view Selector::AddKeys(std::string_view pattern, uint8_t access) {
  if (all_keys_) return !refuses_key_patterns_ || (pattern == "*" && access == (kReads | kWrites)) ? "" : kAfterAllKeys;
  const auto same = std::ranges::find(keys_, pattern, &KeyPattern::text);
  if (same != keys_.end()) access = same->access |= access;
  if (pattern == "*" && access == (kReads | kWrites)) {
    all_keys_ = true;
    keys_.clear();
  } else if (same == keys_.end()) {
    const bool is_prefix = pattern.find_first_of("*?[\\") == pattern.size() - 1 && pattern.ends_with('*');
    keys_.push_back({std::string(pattern), access, is_prefix});
  }
  return {};
}

// "RW~pattern": the letters stand for what may be done.
std::string_view Selector::AddKeysByAccess(std::string_view rule) {
  const size_t tilde = std::min(rule.find('~'), rule.size());  // "%R" is "%R~" to Redis
  if (tilde == 0) return kSyntax;
  uint8_t access = 0;
  for (const char letter : protocol::LowerAscii(rule.substr(0, tilde))) {
    if (letter != 'r' && letter != 'w') return kSyntax;
    access |= letter == 'r' ? kReads : kWrites;
  }
  return AddKeys(rule.substr(std::min(tilde + 1, rule.size())), access);
}

std::string_view Selector::AddChannels(std::string_view pattern) {
  if (all_channels_) return pattern == "*" ? "" : kAfterAllChannels;
  if (pattern == "*") {
    all_channels_ = true;
    channels_.clear();
  } else if (std::ranges::find(channels_, pattern) == channels_.end()) {
    channels_.emplace_back(pattern);
  }
  return {};
}

std::string_view Selector::SetDatabases(std::string_view list) {
  std::vector<int64_t> databases;
  for (size_t at = 0; at <= list.size();) {
    const size_t end = std::min(list.find(',', at), list.size());
    const auto number = protocol::ParseInt64(list.substr(at, end - at));
    if (!number) return kSyntax;
    if (*number < 0 || *number > std::numeric_limits<int32_t>::max()) return "The provided database ID is out of range";
    databases.push_back(*number);
    at = end + 1;
  }
  std::ranges::sort(databases);
  databases.erase(std::unique(databases.begin(), databases.end()), databases.end());
  databases_ = std::move(databases);
  all_databases_ = false;
  return {};
}

std::string_view Selector::SetCommands(bool allow, std::string_view name) {
  if (name == "@all") {
    ClearCommands(allow);
    return {};
  }
  if (name.starts_with('@')) {
    const uint32_t category = commands_->FindCategory(name.substr(1));
    if (category == 0 && !IsModuleCategory(name.substr(1))) return kUnknown;
    for (size_t number = 0; number < commands_->size(); ++number)
      if ((commands_->all()[number].categories & category) != 0) Set(number, number + 1, allow);
  } else if (const auto number = commands_->Find(name)) {
    Set(*number, commands_->all()[*number].end, allow);
  } else if (!IsModuleCommand(name)) {
    const std::string_view error = allow ? AllowFirstArgument(name) : kUnknown;
    if (!error.empty()) return error;
  }
  Remember(allow, name);
  return {};
}

// "select|0".
std::string_view Selector::AllowFirstArgument(std::string_view name) {
  const size_t bar = name.rfind('|');
  if (bar == name.npos) return kUnknown;
  const auto command = commands_->Find(name.substr(0, bar));
  if (!command) return kUnknown;
  if (name.find('|') != bar) return "Allowing first-arg of a subcommand is not supported";
  if (commands_->all()[*command].end != *command + 1) return kUnknown;  // its subcommands are known
  if (bar + 1 == name.size()) return kSyntax;
  first_arguments_[*command].emplace_back(name.substr(bar + 1));
  return {};
}

void Selector::ClearCommands(bool allow) {
  allowed_.assign(commands_->size(), allow);
  first_arguments_.clear();
  all_commands_ = allow;
  rules_.clear();
}

void Selector::Set(size_t first, size_t end, bool allow) {
  for (size_t number = first; number < end; ++number) {
    allowed_[number] = allow;
    first_arguments_.erase(number);
  }
}

void Selector::Remember(bool allow, std::string_view name) {
  std::erase_if(rules_, [name](std::string_view rule) {
    rule.remove_prefix(1);
    return rule.starts_with(name) && (rule.size() == name.size() || rule[name.size()] == '|');
  });
  rules_.push_back((allow ? '+' : '-') + std::string(name));
}

// ---- judging

bool Selector::AllowsCommand(const Request& request) const {
  if (allowed_[request.command()] || request.row().has(kNoAuth)) return true;
  const auto arguments = first_arguments_.find(request.command());
  return arguments != first_arguments_.end() && request.argv().size() > 1 &&
         std::ranges::any_of(arguments->second, [&request](const std::string& argument) {
           return protocol::EqualsIgnoreCase(argument, request.argv()[1]);
         });
}

[[gnu::noinline]] bool Selector::AllowsInternalCommand(size_t command) const {
  if (!all_databases_) return false;
  const std::optional<size_t> psync = commands_->Find("psync");
  return (psync && allowed_[*psync]) || std::ranges::count(rules_, '+' + commands_->all()[command].name) != 0;
}

bool Selector::AllowsKey(std::string_view name, uint8_t access) const {
  return std::ranges::any_of(keys_, [name, access](const KeyPattern& pattern) {
    if ((pattern.access & access) != access) return false;
    const std::string_view text = pattern.text;
    return pattern.is_prefix ? name.starts_with(text.substr(0, text.size() - 1)) : protocol::GlobMatch(text, name);
  });
}

bool Selector::AllowsChannel(std::string_view name, bool is_pattern) const {
  return all_channels_ || std::ranges::any_of(channels_, [name, is_pattern](const std::string& pattern) {
           return is_pattern ? pattern == name : protocol::GlobMatch(pattern, name);
         });
}

bool Selector::AllowsDatabase(int db) const { return all_databases_ || std::ranges::binary_search(databases_, db); }

bool Selector::ReadsKey(int db, std::string_view name) const {
  return AllowsDatabase(db) && (all_keys_ || AllowsKey(name, kReads));
}

bool Selector::ReadsEveryKey() const {
  return all_keys_ || std::ranges::any_of(keys_, [](const KeyPattern& pattern) {
           return pattern.text == "*" && (pattern.access & kReads) != 0;
         });
}

Verdict Selector::Judge(Request& request) const {
  if (!all_databases_) {
    if (request.row().databases == NamedDatabases::kEvery) return {Denied::kDatabase};
    for (const Request::Database& database : request.databases())
      if (!std::ranges::binary_search(databases_, database.number)) return {Denied::kDatabase, database.argument};
  }
  if (!AllowsCommand(request)) return {Denied::kCommand};
  // CLUSTER SYNCJOIN checks its own proof. It runs as the default user, which may have no permissions.
  if (request.row().has(kForNodes) && !request.row().has(kNoAuth) && !AllowsInternalCommand(request.command()))
    return {Denied::kCommand};
  if (!all_keys_) {
    for (const KeyPosition& key : request.keys())
      if (!AllowsKey(request.argv()[static_cast<size_t>(key.index)], AccessOf(key)))
        return {Denied::kKey, static_cast<size_t>(key.index)};
  }
  if (!all_channels_) {
    const bool are_patterns = request.row().channels == NamedChannels::kPatterns;
    size_t argument = 0;
    for (const std::string_view channel : request.channels())
      if (++argument; !AllowsChannel(channel, are_patterns)) return {Denied::kChannel, argument};
  }
  return {};
}

// ---- normal form

std::string Selector::CommandsText() const {
  return fmt::format("{}@all{}{}", all_commands_ ? '+' : '-', rules_.empty() ? "" : " ", fmt::join(rules_, " "));
}

std::string Selector::KeysText() const {
  if (all_keys_) return "~*";
  constexpr std::string_view kSigns[] = {"", "%R~", "%W~", "~"};
  std::string text;
  for (const KeyPattern& pattern : keys_)
    text.append(text.empty() ? "" : " ").append(kSigns[pattern.access]).append(pattern.text);
  return text;
}

std::string Selector::ChannelsText() const {
  if (all_channels_) return "&*";
  return channels_.empty() ? "" : fmt::format("&{}", fmt::join(channels_, " &"));
}

std::string Selector::DatabasesText() const {
  if (all_databases_) return {};
  return databases_.empty() ? "resetdbs" : fmt::format("db={}", fmt::join(databases_, ","));
}

std::string Selector::Text() const {
  std::string text = KeysText();
  const auto add = [&text](std::string_view part) {
    if (!text.empty() && !part.empty()) text += ' ';
    text += part;
  };
  if (!all_channels_) add("resetchannels");
  add(ChannelsText());
  add(DatabasesText());
  add(CommandsText());
  return text;
}

}  // namespace tessera::acl
