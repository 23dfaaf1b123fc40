#include "server/acl/users.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "protocol/ascii.h"
#include "server/config/text_file.h"

namespace tessera::acl {
namespace {

constexpr std::string_view kDefault = "default";

std::string_view RefuseName(std::string_view name) {
  if (name.empty()) return "Usernames can't be empty";
  const bool broken = name.find_first_of(std::string_view(" \t\n\v\f\r\0", 7)) != name.npos;
  return broken ? "Usernames can't contain spaces or null characters" : "";
}

// `what` the rules are, for the error.
std::string ApplyAll(User& user, Users::Rules rules, std::string_view what) {
  std::vector<std::string> joined;
  if (std::string error = JoinSelectors(rules, joined); !error.empty()) return error;
  for (const std::string& rule : joined)
    if (const std::string_view error = user.Apply(rule); !error.empty())
      return fmt::format("Error in {} '{}': {}", what, rule, error);
  return {};
}

}  // namespace

Users::Users(const CommandTable& commands) : commands_(commands) {
  default_ = std::make_shared<User>(DefaultWith({}));
  by_name_.emplace(kDefault, default_);
}

User Users::DefaultWith(const std::string& password) const {
  User user(std::string(kDefault), commands_, true);
  for (const std::string_view rule : {"on", "allkeys", "allcommands"}) (void)user.Apply(rule);
  user.SetOnlyPassword(password);
  return user;
}

std::shared_ptr<const User> Users::Find(std::string_view name) const {
  const auto found = by_name_.find(name);
  return found == by_name_.end() ? nullptr : found->second;
}

std::string Users::Derive(std::string_view name, const User* base, Rules rules, std::optional<User>& result) const {
  if (const std::string_view error = RefuseName(name); !error.empty()) return std::string(error);
  User& user = result.emplace(base != nullptr ? *base : User(std::string(name), commands_, all_channels_));
  user.SetChannelDefault(all_channels_);
  return ApplyAll(user, rules, "ACL SETUSER modifier");
}

std::string Users::Change(std::string_view name, Rules rules) {
  std::optional<User> changed;
  std::string error = Derive(name, Find(name).get(), rules, changed);
  if (error.empty()) Put(std::move(*changed));
  return error;
}

std::string Users::Define(std::string_view name, Rules rules) {
  if (const std::string_view error = RefuseName(name); !error.empty()) return std::string(error);
  User user(std::string(name), commands_, all_channels_);
  std::string error = ApplyAll(user, rules, "user declaration");
  if (error.empty()) Put(std::move(user));
  return error;
}

// Sessions keep the user that they have, with its new rights.
void Users::Put(User user) {
  ++changes_;
  std::shared_ptr<User>& place = by_name_[user.name()];
  if (place == nullptr) {
    place = std::make_shared<User>(std::move(user));
  } else {
    *place = std::move(user);
  }
}

std::shared_ptr<const User> Users::FindOrPowerless(std::string_view name) const {
  if (auto user = Find(name)) return user;
  return std::make_shared<User>(std::string(name), commands_, /*all_channels=*/false);
}

bool Users::Delete(std::string_view name) {
  const auto found = by_name_.find(name);
  if (found == by_name_.end()) return false;
  (void)found->second->Apply("reset");
  by_name_.erase(found);
  ++changes_;
  return true;
}

std::string Users::Text() const {
  std::string text;
  for (const auto& [name, user] : by_name_) text += fmt::format("user {} {}\n", name, user->Text());
  return text;
}

std::string Users::Replace(std::string_view text, std::string_view source, const std::string& password,
                           const Stays& stays) {
  std::map<std::string, User, std::less<>> users;
  std::vector<std::string> errors;
  std::string_view line_text;
  const auto complain = [&](int line, std::string_view why) {
    // A password's hash begins with '#' too.
    const bool has_hash = line_text.find(" #") != line_text.npos && line_text.find(" # ") == line_text.npos;
    errors.push_back(fmt::format("{}:{}: {}{}", source, line, why, has_hash ? "" : config::LineHint(line_text)));
  };
  if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff")) {
    complain(1, "The text is in UTF-16: save it as UTF-8");
    text = {};
  }
  if (text.starts_with(config::kByteOrderMark)) text.remove_prefix(config::kByteOrderMark.size());
  for (int line = 1; !text.empty(); ++line) {
    line_text = config::NextLine(text);
    const std::vector<std::string_view> words = protocol::SplitWords(line_text, " \t");
    if (words.empty() || words[0].starts_with('#')) continue;
    if (words[0] != "user" || words.size() < 2) {
      complain(line, "should start with user keyword followed by the username");
      continue;
    }
    User user(std::string(words[1]), commands_, all_channels_);
    std::string error = ApplyAll(user, Rules(words).subspan(2), "applying operation");
    if (error.empty() && !users.emplace(words[1], std::move(user)).second)
      error = fmt::format("Duplicate user '{}' found", words[1]);
    if (!error.empty()) complain(line, error);
  }
  if (!errors.empty()) return fmt::format("{}", fmt::join(errors, ". "));

  users.emplace(kDefault, DefaultWith(password));
  std::vector<std::string> gone;
  for (const auto& [name, user] : by_name_)
    if (!users.contains(name) && !(stays && stays(name))) gone.push_back(name);
  for (const std::string& name : gone) Delete(name);
  for (auto& [name, user] : users)
    if (!(stays && stays(name))) Put(std::move(user));
  return {};
}

}  // namespace tessera::acl
