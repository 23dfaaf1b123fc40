#include "server/cluster/migration/migration_pushes.h"

#include <fmt/format.h>

#include "server/cluster/routing/redirection.h"

namespace tessera {

void PushMigrating(MaintenanceNotifications& clients, const SlotMigration& migration) {
  clients.BeginMigration(RangesText(migration.slots, ","));
}

void PushMigrated(MaintenanceNotifications& clients, const SlotMigration& migration, const cluster::Core& core) {
  const std::string slots = RangesText(migration.slots, ",");
  const cluster::NodeView* target = core.Find(migration.target.view());
  if (migration.state != SlotMigration::State::kSucceeded || target == nullptr) return clients.EndMigration(nullptr);
  clients.EndMigration([&](protocol::ReplyWriter& push, const Session& receiver) {
    push.Array(1);
    push.Array(3);
    const cluster::Audience audience = AudienceOf(receiver);
    for (const cluster::NodeView* node : {&core.me(), target})
      push.Bulk(fmt::format("{}:{}", PreferredHost(core, *node, audience), cluster::PortFor(node->endpoint, audience)));
    push.Bulk(slots);
  });
}

}  // namespace tessera
