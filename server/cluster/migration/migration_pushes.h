// The maintenance notifications (clients/maintenance.h) that the source of an atomic slot migration sends.
#pragma once

#include "cluster/core.h"
#include "server/clients/maintenance.h"
#include "server/cluster/migration/slot_migration.h"

namespace tessera {

// Writes to the slots are paused for the hand-over.
void PushMigrating(MaintenanceNotifications& clients, const SlotMigration& migration);
// That pause has ended, and the migration has succeeded or failed.
void PushMigrated(MaintenanceNotifications& clients, const SlotMigration& migration, const cluster::Core& core);

}  // namespace tessera
