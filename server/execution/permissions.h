// Authenticates clients and checks their permissions against their users (acl/). It formats refusals as Redis does,
// counts them, and records them for ACL LOG. Loop thread.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "server/acl/log.h"
#include "server/acl/user.h"
#include "server/acl/verdict.h"
#include "server/clients/session.h"
#include "server/rows/command.h"

namespace tessera {

namespace acl {
class Users;
}
namespace config {
struct Config;
}
namespace store {
class Keyspace;
}
class CommandTable;
class ExecutionUnit;
struct Stats;

class Permissions {
 public:
  using Argv = std::span<const std::string_view>;
  // What the command is part of.
  enum class Context : uint8_t { kNone, kTransaction, kExec, kScript };

  Permissions(const config::Config& config, store::Keyspace& keyspace, const CommandTable& commands,
              ExecutionUnit& unit, acl::Users& users, Stats& stats)
      : config_(config), keyspace_(keyspace), commands_(commands), unit_(unit), users_(users), stats_(stats) {}

  // Why the client may not run this, as an error reply; empty = it may. `db`: the database that it would run in.
  std::string Refusal(const Session& client, const CommandRow& row, Argv argv, int db, Context context) {
    if (client.user->unlimited()) [[likely]]
      return {};
    return Judge(client, row, argv, db, context);
  }
  // The same verdict in the client's database, which is neither counted nor logged.
  bool Allows(const Session& client, const CommandRow& row, Argv argv) const {
    return client.user->unlimited() || Explanation(*client.user, row, argv, client.db).empty();
  }
  // The reply of ACL DRYRUN. Empty if the command is allowed.
  std::string Explanation(const acl::User& user, const CommandRow& row, Argv argv, int db) const;

  // For AUTH and HELLO: switches the client to this user, or records the failure.
  bool LogIn(Session& client, std::string_view user, std::string_view password, std::string_view command);
  // Logs the client in as the first of its certificate's names that is an enabled user. Without one it stays as it was.
  void LogInByCertificate(Session& client, std::span<const std::string> names);
  // As a new client begins: as the default user, which may still need a password.
  void LogOut(Session& client) const;

  acl::Log& log() { return log_; }

 private:
  std::string Judge(const Session& client, const CommandRow& row, Argv argv, int db, Context context);
  // The command, key, channel or database that was refused.
  std::string ObjectOf(const acl::Verdict& verdict, const CommandRow& row, Argv argv, int db) const;
  void Note(const Session& client, std::string_view reason, std::string_view context, std::string object,
            std::string_view user);

  const config::Config& config_;
  store::Keyspace& keyspace_;
  const CommandTable& commands_;
  ExecutionUnit& unit_;
  acl::Users& users_;
  Stats& stats_;
  acl::Log log_;
};

}  // namespace tessera
