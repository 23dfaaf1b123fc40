#include "server/cluster/databases.h"

#include <fmt/format.h>

#include "cluster/bus/message.h"
#include "server/cluster/cluster_shell.h"
#include "server/config/config.h"
#include "server/execution/permissions.h"
#include "server/rows/command_table.h"
#include "server/store/keyspace.h"

namespace tessera {

bool ClusterDatabases::IsFixed() const {
  return services_.keyspace.database_count() == services_.config.cluster_databases;
}

bool ClusterDatabases::AreInUse() const {
  for (int db = 1; db < services_.keyspace.database_count(); ++db)
    if (services_.keyspace.db(db).size() != 0) return true;
  return false;
}

int ClusterDatabases::CountFor(const Session& session) const {
  const int all = services_.keyspace.database_count();
  const bool replays = session.kind == SessionKind::kPrimary || session.kind == SessionKind::kLoader ||
                       session.kind == SessionKind::kSlotSource;
  if (replays || session.via_proxy_port || IsFixed() || AreInUse()) return all;
  const bool are_wanted = has_proxy_port_ || services_.config.proxy_port != 0;
  return are_wanted && !WriteRefusal() ? all : 1;
}

[[gnu::noinline]] Error ClusterDatabases::WriteRefusal() const {
  if (IsFixed() || AreInUse()) return {};
  for (const auto& [id, node] : services_.cluster->core().nodes()) {
    const bool has_reported = node.data_received_ms != 0 && !node.is(cluster::kMyself | cluster::kHandshake);
    if (has_reported && (node.abilities & cluster::kHasDatabases) == 0)
      return fmt::format(
          "ERR Only database 0 accepts writes, because the node at {}:{} has no other. Give it the same databases "
          "as the others, or replace it",
          node.endpoint.ip, node.endpoint.port);
  }
  return {};
}

int ClusterDatabases::DatabaseToMigrate(const Session& session, cluster::Slot slot) const {
  const cluster::Core& core = services_.cluster->core();
  const bool is_leaving = core.MigratingTo(slot) != nullptr || (IsPrimary(core.me()) && !core.me().slots[slot]);
  if (session.db != 0 || session.sees_one_server() || !is_leaving) return session.db;
  for (int db = 0; db < services_.keyspace.database_count(); ++db) {
    if (services_.keyspace.db(db).CountInSlot(slot) == 0) continue;
    const std::string number = std::to_string(db);
    const std::string_view select[] = {"SELECT", number};
    const CommandRow& row = *services_.commands.FindInLog(select).row;
    if (services_.permissions.Explanation(*session.user, row, select, 0).empty()) return db;
  }
  return 0;
}

int DatabaseCountFor(const Services& services, const Session& session) {
  if (services.cluster == nullptr) return services.keyspace.database_count();
  return services.cluster->databases().CountFor(session);
}

}  // namespace tessera
