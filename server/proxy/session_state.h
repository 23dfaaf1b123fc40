// The part of a client's session that its forwarded sessions need: its id, user, addresses, name, database, protocol,
// flags and tracking. The entry node sends it before the first request, and after each change.
#pragma once

#include <string>

#include "server/clients/session.h"
#include "server/execution/services.h"
#include "server/proxy/wire.h"

namespace tessera::proxy {

// Returns the directive kState.
std::string EncodeState(const Session& client);
// Takes its arguments, and returns false if they are malformed. The user is not looked up, but named in `user`.
bool ApplyState(Services& services, Argv state, Session& forwarded, std::string& user);

// Without the ID and the tracking.
void CopyState(const Session& from, Session& to);

}  // namespace tessera::proxy
