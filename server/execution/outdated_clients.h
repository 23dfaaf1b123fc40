// Disconnects the clients that a change of users has left without the right to stay. Loop thread.
#pragma once

#include <memory>
#include <unordered_set>

namespace tessera {

namespace acl {
class User;
}  // namespace acl
class Session;
struct Services;

using ChangedUsers = std::unordered_set<std::shared_ptr<const acl::User>>;

// A client goes if its user is deleted, or may no longer listen on one of its channels. A subscription and MONITOR also
// depend on the user that began them. `caller` may be null. It still gets its reply.
void EndOutdatedClients(const Services& services, const ChangedUsers& changed, const Session* caller);

}  // namespace tessera
