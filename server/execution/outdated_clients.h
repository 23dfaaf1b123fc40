// Disconnects the clients that a change of users has left without the right to stay. Loop thread.
#pragma once

#include <memory>
#include <unordered_set>

namespace tessera {

namespace acl {
class User;
class Users;
}  // namespace acl
class Clients;
class PubSub;
class Session;

using ChangedUsers = std::unordered_set<std::shared_ptr<const acl::User>>;

// A client goes if its user is deleted, or may no longer listen on one of its channels. `caller` may be null. It still
// gets its reply.
void EndOutdatedClients(const Clients& clients, const acl::Users& users, const PubSub& pubsub,
                        const ChangedUsers& changed, const Session* caller);

}  // namespace tessera
