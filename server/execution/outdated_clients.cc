#include "server/execution/outdated_clients.h"

#include <vector>

#include "server/acl/users.h"
#include "server/clients/clients.h"
#include "server/clients/pubsub.h"
#include "server/execution/services.h"
#include "server/rows/command_table.h"

namespace tessera {
namespace {

using UserPointer = std::shared_ptr<const acl::User>;

bool IsDeleted(const acl::Users& users, const UserPointer& user) { return users.Find(user->name()) != user; }

bool HasLostChannel(const Services& services, const ChangedUsers& changed, const Session& session) {
  return services.pubsub.AnySubscription(
      session, [&](const UserPointer& subscriber, PubSub::Kind kind, std::string_view name) {
        const auto has_lost = [&](const UserPointer& user) {
          return changed.contains(user) &&
                 (IsDeleted(services.users, user) || !user->AllowsChannel(name, kind == PubSub::Kind::kPattern));
        };
        return has_lost(subscriber) || (session.user != subscriber && has_lost(session.user));
      });
}

bool HasLostMonitor(const Services& services, const ChangedUsers& changed, const Session& session) {
  if (!session.monitoring || !changed.contains(session.monitor_user)) return false;
  constexpr std::string_view kCommand[] = {"MONITOR"};
  const CommandRow& row = *services.commands.FindInLog(kCommand).row;
  return !services.users.Judge(*session.monitor_user, row, kCommand, session.db).allowed();
}

}  // namespace

void EndOutdatedClients(const Services& services, const ChangedUsers& changed, const Session* caller) {
  if (changed.empty()) return;
  std::vector<Session*> outdated;
  for (const auto& [id, session] : services.clients.all()) {
    const bool is_deleted = changed.contains(session->user) && IsDeleted(services.users, session->user);
    if (is_deleted || HasLostChannel(services, changed, *session) || HasLostMonitor(services, changed, *session))
      outdated.push_back(session);
  }
  for (Session* session : outdated) {
    if (session->link == nullptr) continue;
    if (session == caller) {
      session->link->CloseAfterReply();
    } else {
      session->link->CloseNow("its user was deleted or lost access to a channel or to MONITOR");
    }
  }
}

}  // namespace tessera
