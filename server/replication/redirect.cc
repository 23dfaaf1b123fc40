#include "server/replication/redirect.h"

#include <fmt/format.h>

#include "server/replication/replication.h"

namespace tessera {

bool NeedsPrimary(const Session& session, uint64_t flags) {
  if (!session.follows || session.kind != SessionKind::kNormal) return false;
  return (flags & kWrite) != 0 || ((flags & kReadOnly) != 0 && !session.readonly);
}

Error RedirectToPrimary(const Replication& replication) {
  return {ErrorCode::kNotServedHere,
          fmt::format("REDIRECT {}:{}", replication.primary_host(), replication.primary_port())};
}

}  // namespace tessera
