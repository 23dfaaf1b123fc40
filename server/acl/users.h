// All users: by name, as commands and files change them. Pure: who reads and
// writes the files, and what becomes of clients whose user has changed, is the
// business of execution/permissions.h.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/acl/command_numbers.h"
#include "server/acl/request.h"
#include "server/acl/user.h"

namespace tessera::acl {

class Users {
 public:
  using ByName = std::map<std::string, std::shared_ptr<User>, std::less<>>;
  using Rules = std::span<const std::string_view>;

  // One user: `default`, who may do everything and needs no password.
  explicit Users(const CommandTable& commands);
  Users(const Users&) = delete;

  // acl-pubsub-default: whether new users, new selectors and `reset` allow all channels.
  void SetPubsubDefault(bool all_channels) { all_channels_ = all_channels; }

  const ByName& all() const { return by_name_; }
  std::shared_ptr<const User> Find(std::string_view name) const;
  // For an unknown name, a user without any permission.
  std::shared_ptr<const User> FindOrPowerless(std::string_view name) const;
  const CommandNumbers& command_numbers() const { return commands_; }
  const std::shared_ptr<User>& default_user() const { return default_; }

  // Applies all rules, and creates the user if necessary. After an error nothing has changed.
  std::string Change(std::string_view name, Rules rules);
  // What the rules make of `base`, or of a new user if that is null. Changes nothing. The error is that of Change.
  std::string Derive(std::string_view name, const User* base, Rules rules, std::optional<User>& result) const;
  // Replaces the user with the one that a line of a configuration file defines.
  std::string Define(std::string_view name, Rules rules);
  // False: there is none. The default user must stay.
  bool Delete(std::string_view name);

  // The default user when only its password has been configured.
  User DefaultWith(const std::string& password) const;

  // "user alice on ...", a line each.
  std::string Text() const;
  // Replaces all users with those of such a text, in which lines may be empty or comments. An error names `source` and
  // the line, and changes nothing. If the text lacks the default user, that has all permissions and `password`.
  // The users that `stays` accepts are neither replaced, added nor deleted.
  using Stays = std::function<bool(std::string_view name)>;
  std::string Replace(std::string_view text, std::string_view source, const std::string& password,
                      const Stays& stays = nullptr);
  // Grows with every change, except those of the default user's password.
  uint64_t changes() const { return changes_; }

  // Whether this user may run this command. Called only for users with restrictions.
  Verdict Judge(const User& user, const CommandRow& row, Request::Argv argv, int db) {
    return user.Judge(Begin(row, argv, db));
  }
  // The same for any thread, which brings its own `request`.
  Verdict Judge(const User& user, const CommandRow& row, Request::Argv argv, int db, Request& request) const {
    request.Begin(commands_.Of(row), row, argv, db);
    return user.Judge(request);
  }
  // Whether the command may read whatever key it finds.
  bool MayReadEveryKey(const User& user, const CommandRow& row, Request::Argv argv, int db) {
    return user.unlimited() || user.AllowsEveryKey(Begin(row, argv, db));
  }
  size_t NumberOf(const CommandRow& row) const { return commands_.Of(row); }

 private:
  Request& Begin(const CommandRow& row, Request::Argv argv, int db) {
    request_.Begin(commands_.Of(row), row, argv, db);
    return request_;
  }
  void Put(User user);

  const CommandNumbers commands_;
  bool all_channels_ = false;
  ByName by_name_;
  uint64_t changes_ = 0;
  std::shared_ptr<User> default_;
  Request request_;
};

}  // namespace tessera::acl
