#include "server/execution/permissions.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/acl/users.h"
#include "server/base/clock.h"
#include "server/clients/client_info.h"
#include "server/config/config.h"
#include "server/execution/execution_unit.h"
#include "server/records/stats.h"
#include "server/rows/command_table.h"
#include "server/store/keyspace.h"

namespace tessera {
namespace {

struct Wording {
  acl::Denied denied;
  std::string_view reason;       // in ACL LOG
  std::string_view refusal;      // empty: names the command
  std::string_view explanation;  // in ACL DRYRUN, around the object
  std::string_view in_exec;
  uint64_t Stats::* count;
};

constexpr Wording kWordings[] = {
    {acl::Denied::kDatabase, "database", "No permissions to access database", "access database {}", "no permission",
     &Stats::acl_access_denied_cmd},
    {acl::Denied::kCommand, "command", "", "run the '{}' command", "no permission to execute the command or subcommand",
     &Stats::acl_access_denied_cmd},
    {acl::Denied::kKey, "key", "No permissions to access a key", "access the '{}' key",
     "no permission to touch the specified keys", &Stats::acl_access_denied_key},
    {acl::Denied::kChannel, "channel", "No permissions to access a channel", "access the '{}' channel",
     "no permission to access one of the channels used as arguments", &Stats::acl_access_denied_channel},
};

const Wording& WordingOf(const acl::Verdict& verdict) {
  return *std::ranges::find(kWordings, verdict.denied, &Wording::denied);
}

std::string Explain(const Wording& wording, std::string_view user, std::string_view object) {
  return fmt::format("User {} has no permissions to {}", user, fmt::format(fmt::runtime(wording.explanation), object));
}

}  // namespace

std::string Permissions::ObjectOf(const acl::Verdict& verdict, const CommandRow& row, Argv argv, int db) const {
  if (verdict.argument != 0) return std::string(argv[verdict.argument]);
  if (verdict.denied == acl::Denied::kCommand || row.databases == NamedDatabases::kEvery)
    return commands_.FullName(row);
  return std::to_string(db);
}

[[gnu::noinline]] std::string Permissions::Judge(const Session& client, const CommandRow& row, Argv argv, int db,
                                                 Context context) {
  // The entry node sends CLUSTER TXN, not its client. The commands in it are checked one by one.
  if (client.is_forwarded() && row.has(kCarriesCommands)) return {};
  const acl::Verdict verdict = users_.Judge(*client.user, row, argv, db);
  if (verdict.allowed()) return {};
  const Wording& wording = WordingOf(verdict);
  ++(stats_.*wording.count);
  const std::string object = ObjectOf(verdict, row, argv, db);
  constexpr std::string_view kContexts[] = {"toplevel", "multi", "multi", "lua"};
  Note(client, wording.reason, kContexts[static_cast<int>(context)], object, client.user->name());
  if (context == Context::kExec)
    return fmt::format(
        "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command "
        "is no longer allowed for the following reason: {}",
        wording.in_exec);
  return fmt::format(
      "{} {}", context == Context::kScript ? "ERR ACL failure in script:" : "NOPERM",
      wording.refusal.empty() ? Explain(wording, client.user->name(), object) : std::string(wording.refusal));
}

std::string Permissions::Explanation(const acl::User& user, const CommandRow& row, Argv argv, int db) const {
  if (user.unlimited()) return {};
  const acl::Verdict verdict = users_.Judge(user, row, argv, db);
  if (verdict.allowed()) return {};
  return Explain(WordingOf(verdict), user.name(), ObjectOf(verdict, row, argv, db));
}

bool Permissions::LogIn(Session& client, std::string_view user, std::string_view password, std::string_view command) {
  if (const auto found = users_.Find(user); found != nullptr && found->MayEnter(password)) {
    client.authenticated = true;
    client.of_node = false;
    client.user = found;
    return true;
  }
  ++stats_.acl_access_denied_auth;
  Note(client, "auth", unit_.nested() ? "multi" : "toplevel", std::string(command), user);
  return false;
}

void Permissions::LogInByCertificate(Session& client, std::span<const std::string> names) {
  if (names.empty()) return;
  for (const std::string& name : names) {
    const auto found = users_.Find(name);
    if (found == nullptr || !found->is_on()) continue;
    client.authenticated = true;
    client.user = found;
    return;
  }
  ++stats_.acl_access_denied_tls_cert;
  Note(client, "tls-cert", "toplevel", {}, names.front());
}

void Permissions::LogOut(Session& client) const {
  client.of_node = false;
  client.user = users_.default_user();
  client.authenticated = client.user->enters_freely();
}

void Permissions::Note(const Session& client, std::string_view reason, std::string_view context, std::string object,
                       std::string_view user) {
  const int64_t now_ms = keyspace_.now_ms();
  log_.Add({.reason = reason,
            .context = context,
            .object = std::move(object),
            .user = std::string(user),
            .client = DescribeClient(client, commands_, MonotonicUs()),
            .created_ms = now_ms,
            .updated_ms = now_ms},
           static_cast<size_t>(config_.acllog_max_len));
}

}  // namespace tessera
