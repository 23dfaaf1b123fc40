#include "server/execution/outdated_clients.h"

#include <vector>

#include "server/acl/users.h"
#include "server/clients/clients.h"
#include "server/clients/pubsub.h"

namespace tessera {
namespace {

bool MayListenOn(const PubSub& pubsub, const Session& session) {
  using Kind = PubSub::Kind;
  if (!session.subscribed.any()) return true;
  for (const Kind kind : {Kind::kChannel, Kind::kPattern, Kind::kShardChannel})
    for (const std::string& name : pubsub.NamesOf(session, kind))
      if (!session.user->AllowsChannel(name, kind == Kind::kPattern)) return false;
  return true;
}

}  // namespace

void EndOutdatedClients(const Clients& clients, const acl::Users& users, const PubSub& pubsub,
                        const ChangedUsers& changed, const Session* caller) {
  std::vector<Session*> outdated;
  for (const auto& [id, session] : clients.all()) {
    if (!changed.contains(session->user)) continue;
    const bool deleted = users.Find(session->user->name()) != session->user;
    if (deleted || !MayListenOn(pubsub, *session)) outdated.push_back(session);
  }
  for (Session* session : outdated) {
    if (session->link == nullptr) continue;
    if (session == caller) {
      session->link->CloseAfterReply();
    } else {
      session->link->CloseNow("its user was deleted or lost access to a channel");
    }
  }
}

}  // namespace tessera
