// An ACL user: how a client authenticates as it, and what the client may then do. Sessions hold users by shared
// pointers. So they see changes of the rules, and a deleted user has no permissions left.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/acl/verdict.h"

namespace tessera::acl {

class CommandNumbers;
class Request;
class Selector;

class User {
 public:
  // Has no rights yet, but for channels if `all_channels` (acl-pubsub-default),
  // and cannot get in.
  User(std::string name, const CommandNumbers& commands, bool all_channels);
  User(const User& other);
  User(User&& other) noexcept;
  User& operator=(User&& other) noexcept;
  ~User();
  // A user that may do everything, with the name of the default user.
  static std::shared_ptr<const User> Unjudged();

  const std::string& name() const { return name_; }
  // Checked before each command. Only the other users need further checks.
  bool unlimited() const { return unlimited_; }
  // Without a password, and even without authentication if it is the default
  // user.
  bool enters_freely() const { return on_ && no_password_; }
  bool is_on() const { return on_; }
  bool has_no_password() const { return no_password_; }
  bool MayEnter(std::string_view password) const;

  // acl-pubsub-default, for `reset` and for new selectors.
  void SetChannelDefault(bool all_channels) { all_channels_ = all_channels; }
  // Why the rule is refused; empty = it applies from now on. A selector is one
  // rule, from parenthesis to parenthesis.
  std::string_view Apply(std::string_view rule);
  // requirepass: this password and no other, none if it is empty.
  void SetOnlyPassword(const std::string& password);

  Verdict Judge(Request& request) const;
  bool AllowsChannel(std::string_view name, bool is_pattern) const;
  // By its key patterns and databases, whichever commands it may run.
  bool ReadsKey(int db, std::string_view name) const;
  // Whether the command may read whatever key it finds (SORT BY).
  bool AllowsEveryKey(const Request& request) const;

  // In normal form.
  std::vector<std::string_view> Flags() const;
  const std::vector<std::string>& password_hashes() const { return hashes_; }
  const std::vector<Selector>& selectors() const { return selectors_; }  // the first is the user's own
  std::string Text() const;                                              // "on nopass ... (~b* -@all +get)"

 private:
  User();
  std::string_view ApplyToUser(std::string_view rule, bool& known);
  std::string_view AddSelector(std::string_view rules);
  void AddPassword(const std::string& hash);
  std::string_view RemovePassword(const std::string& hash);
  void Reset();

  std::string name_;
  const CommandNumbers* commands_ = nullptr;
  bool all_channels_ = false;  // what selectors begin with
  bool on_ = false, no_password_ = false, sanitizes_ = true;
  bool unlimited_ = false;
  std::vector<std::string> hashes_;  // of its passwords
  std::vector<Selector> selectors_;
};

// The rules that words make: a selector may come in several. The reason to
// refuse them, or empty.
std::string JoinSelectors(std::span<const std::string_view> words, std::vector<std::string>& rules);

}  // namespace tessera::acl
