#include "server/cluster/migration/migration_pushes.h"

#include <fmt/core.h>

#include "server/cluster/routing/redirection.h"

namespace tessera {

void PushMigrating(MaintenanceNotifications& clients, const SlotMigration& migration) {
  const std::string slots = RangesText(migration.slots, ",");
  clients.Send("SMIGRATING", 1, [&](protocol::ReplyWriter& push, const Session& /*receiver*/) { push.Bulk(slots); });
}

void PushMigrated(MaintenanceNotifications& clients, const SlotMigration& migration, const cluster::Core& core) {
  const std::string slots = RangesText(migration.slots, ",");
  const cluster::NodeView* target = core.Find(migration.target.view());
  clients.Send("SMIGRATED", 1, [&](protocol::ReplyWriter& push, const Session& receiver) {
    if (migration.state != SlotMigration::State::kSucceeded || target == nullptr) return push.Array(0);
    push.Array(1);
    push.Array(3);
    const cluster::Audience audience = AudienceOf(receiver);
    for (const cluster::NodeView* node : {&core.me(), target})
      push.Bulk(fmt::format("{}:{}", PreferredHost(core, *node, audience), cluster::PortFor(node->endpoint, audience)));
    push.Bulk(slots);
  });
}

}  // namespace tessera
