#include "server/acl/user.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "protocol/args.h"
#include "protocol/split_args.h"
#include "server/acl/request.h"
#include "server/acl/selector.h"
#include "server/config/password_hash.h"
#include "server/config/text_file.h"

namespace tessera::acl {
namespace {

constexpr std::string_view kBadHash =
    "The password hash must be exactly 64 characters and contain only "
    "lowercase hexadecimal characters";

bool IsHash(std::string_view text) {
  return text.size() == 64 && text.find_first_not_of("0123456789abcdef") == text.npos;
}

bool IsCommandRule(std::string_view word) { return word.starts_with('+') || word.starts_with('-'); }

// A pattern may end with a parenthesis, and the normal form of a selector puts patterns first: "(~f(x) resetchannels
// -@all +get)". True if `words` complete such a selector. They could not be rules of the user itself, because no
// command's name ends with a parenthesis.
bool CompletesNormalForm(std::span<const std::string_view> words) {
  bool has_commands = false;
  for (const std::string_view word : words) {
    if (word.starts_with('(')) return false;
    if (!IsCommandRule(word)) continue;
    has_commands |= word.substr(1) == "@all" || word.substr(1) == "@all)";
    if (word.ends_with(')')) return has_commands;
  }
  return false;
}

bool EndsSelector(std::string_view word, std::span<const std::string_view> following) {
  if (!word.ends_with(')')) return false;
  if (word.starts_with('(')) word.remove_prefix(1);
  const bool is_pattern = word.find_first_of("~%&") == 0;
  return !is_pattern || !CompletesNormalForm(following);
}

// Redis lets a rule in a selector stand in quotes.
std::string Unquoted(std::string_view rule) {
  if (rule.find_first_of("\"'") != 0) return std::string(rule);
  const auto words = protocol::SplitArgs(rule);
  return words && words->size() == 1 ? std::string(words->front()) : std::string(rule);
}

}  // namespace

User::User() : name_("default"), on_(true), no_password_(true), unlimited_(true) {}
User::User(const User&) = default;
User::User(User&&) noexcept = default;
User& User::operator=(User&&) noexcept = default;
User::~User() = default;

User::User(std::string name, const CommandNumbers& commands, bool all_channels)
    : name_(std::move(name)), commands_(&commands), all_channels_(all_channels) {
  Reset();
}

std::shared_ptr<const User> User::Unjudged() {
  static const User user;
  return {std::shared_ptr<const User>(), &user};
}

void User::Reset() {
  on_ = no_password_ = unlimited_ = false;
  sanitizes_ = true;
  hashes_.clear();
  selectors_.assign(1, Selector(*commands_, all_channels_));
}

bool User::MayEnter(std::string_view password) const {
  if (!on_ || no_password_) return on_;
  return std::ranges::find(hashes_, config::PasswordHash(std::string(password))) != hashes_.end();
}

std::string_view User::Apply(std::string_view rule) {
  bool known = true;
  std::string_view error = ApplyToUser(rule, known);
  if (!known) error = selectors_[0].Apply(rule);
  unlimited_ = selectors_[0].AllowsAll();
  return error;
}

std::string_view User::ApplyToUser(std::string_view rule, bool& known) {
  const auto is = [rule](std::string_view name) { return protocol::EqualsIgnoreCase(rule, name); };
  const std::string rest(rule.substr(std::min<size_t>(rule.size(), 1)));
  if (rule.empty()) return {};
  if (is("on") || is("off")) {
    on_ = is("on");
  } else if (is("nopass") || is("resetpass")) {
    no_password_ = is("nopass");
    hashes_.clear();
  } else if (is("sanitize-payload") || is("skip-sanitize-payload")) {
    sanitizes_ = is("sanitize-payload");
  } else if (is("clearselectors")) {
    selectors_.erase(selectors_.begin() + 1, selectors_.end());
  } else if (is("reset")) {
    Reset();
  } else if (rule.starts_with('>')) {
    AddPassword(config::PasswordHash(rest));
  } else if (rule.starts_with('<')) {
    return RemovePassword(config::PasswordHash(rest));
  } else if (rule.starts_with('#') || rule.starts_with('!')) {
    if (!IsHash(rest)) return kBadHash;
    if (rule[0] == '!') return RemovePassword(rest);
    AddPassword(rest);
  } else if (rule.starts_with('(')) {
    return AddSelector(rule);
  } else {
    known = false;
  }
  return {};
}

void User::AddPassword(const std::string& hash) {
  if (std::ranges::find(hashes_, hash) == hashes_.end()) hashes_.push_back(hash);
  no_password_ = false;
}

std::string_view User::RemovePassword(const std::string& hash) {
  const bool known = std::erase(hashes_, hash) != 0;
  return known ? ""
               : "The password you are trying to remove from the user does not "
                 "exist";
}

void User::SetOnlyPassword(const std::string& password) {
  (void)Apply(password.empty() ? "nopass" : "resetpass");
  if (!password.empty()) AddPassword(config::PasswordHash(password));
  // A Kubernetes Secret that was made from a file often ends with a line break, which clients may or may not send.
  if (const std::string typed(config::SecretIn(password)); !typed.empty() && typed != password)
    AddPassword(config::PasswordHash(typed));
}

std::string_view User::AddSelector(std::string_view rules) {
  Selector selector(*commands_, all_channels_);
  rules = rules.substr(1, rules.size() - 2);
  while (!rules.empty()) {
    const size_t end = std::min(rules.find_first_of(" \t\r\n"), rules.size());
    const std::string rule = Unquoted(rules.substr(0, end));
    if (IsCommandRule(rule) && rule.ends_with(')')) return "Syntax error";  // read back, the selector would end there
    if (!rule.empty())
      if (const std::string_view error = selector.Apply(rule); !error.empty()) return error;
    rules.remove_prefix(std::min(end + 1, rules.size()));
  }
  selectors_.push_back(std::move(selector));
  return {};
}

Verdict User::Judge(Request& request) const {
  Verdict farthest;
  for (const Selector& selector : selectors_) {
    const Verdict verdict = selector.Judge(request);
    if (verdict.allowed()) return verdict;
    if (std::pair(verdict.denied, verdict.argument) > std::pair(farthest.denied, farthest.argument)) farthest = verdict;
  }
  return farthest;
}

bool User::AllowsChannel(std::string_view name, bool is_pattern) const {
  return unlimited_ || std::ranges::any_of(selectors_, [name, is_pattern](const Selector& selector) {
           return selector.AllowsChannel(name, is_pattern);
         });
}

bool User::ReadsKey(int db, std::string_view name) const {
  return unlimited_ ||
         std::ranges::any_of(selectors_, [db, name](const Selector& selector) { return selector.ReadsKey(db, name); });
}

bool User::AllowsEveryKey(const Request& request) const {
  return unlimited_ || std::ranges::any_of(selectors_, [&request](const Selector& selector) {
           return selector.AllowsCommand(request) && selector.AllowsDatabase(request.db()) && selector.ReadsEveryKey();
         });
}

std::vector<std::string_view> User::Flags() const {
  std::vector<std::string_view> flags = {on_ ? "on" : "off"};
  if (no_password_) flags.emplace_back("nopass");
  flags.emplace_back(sanitizes_ ? "sanitize-payload" : "skip-sanitize-payload");
  return flags;
}

std::string User::Text() const {
  std::string text = fmt::format("{}", fmt::join(Flags(), " "));
  for (const std::string& hash : hashes_) text += " #" + hash;
  text += ' ' + selectors_[0].Text();
  for (const Selector& selector : std::span(selectors_).subspan(1)) text += " (" + selector.Text() + ')';
  return text;
}

std::string JoinSelectors(std::span<const std::string_view> words, std::vector<std::string>& rules) {
  bool open = false;
  for (size_t i = 0; i < words.size(); ++i) {
    const std::string_view word = words[i];
    if (open) {
      rules.back().append(" ").append(word);
    } else {
      rules.emplace_back(word);
      open = word.starts_with('(');
    }
    open = open && !EndsSelector(word, words.subspan(i + 1));
  }
  if (!open) return {};
  const std::string& selector = rules.back();
  return fmt::format("Unmatched parenthesis in acl selector starting at '{}'.", selector.substr(0, selector.find(' ')));
}

}  // namespace tessera::acl
