#include "server/cluster/database_swap.h"

#include <fmt/format.h>

#include <algorithm>

#include "cluster/bus/message.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/transactions/transaction_shell.h"
#include "server/rows/command_table.h"
#include "server/rows/request_keys.h"

namespace tessera::database_swap {

std::optional<int> HigherDatabase(const CommandRow& row, Argv argv, int databases) {
  if (!row.swaps_databases()) return std::nullopt;
  const int first = DatabaseIn(argv[1], databases, -1);
  const int second = DatabaseIn(argv[2], databases, -1);
  if (first < 0 || second < 0 || first == second) return std::nullopt;
  return std::max(first, second);
}

Error Refusal(const CommandContext& ctx) {
  if (ctx.session.kind == SessionKind::kPrimary || ctx.session.kind == SessionKind::kLoader) return {};
  if (ClusterShell* shell = ctx.services.cluster) {
    if (shell->transactions().is_running_work()) return {};
    const bool has_all_keys = shell->core().me().slots.all() && shell->core().Migrating().none();
    if (ctx.session.is_forwarded() && has_all_keys) return RefusalToPrepare(ctx.services);
  }
  return "ERR SWAPDB is not allowed in cluster mode";
}

Error RefusalToPrepare(const Services& services) {
  const cluster::Core& core = services.cluster->core();
  // Only Tessera reports its databases. Redis and Valkey would keep their keys in place.
  for (const auto& [id, node] : core.nodes()) {
    if (!node.is(cluster::kMyself | cluster::kHandshake) && (node.abilities & cluster::kHasDatabases) == 0)
      return fmt::format("ERR The node at {}:{} is not known to support SWAPDB. Start, replace or forget that node",
                         node.endpoint.ip, node.endpoint.port);
  }
  for (cluster::Slot slot = 0; slot < cluster::kSlotCount; ++slot)
    if (core.ImportingFrom(slot) != nullptr) return "TRYAGAIN A slot is being imported";
  return {};
}

bool IsPrepared(const Services& services) {
  bool swaps = false;
  const auto visit = [&](transactions::Item item, int /*db*/, Argv argv) {
    const CommandRow* row = item == transactions::Item::kRun ? services.commands.FindInLog(argv).row : nullptr;
    swaps |= row != nullptr && row->swaps_databases();
    return !swaps;
  };
  for (const auto& [id, record] : services.cluster->transactions().participant().records())
    if (!record->decided) transactions::ForEachItem(record->bytes, services.keyspace.database_count(), visit);
  return swaps;
}

}  // namespace tessera::database_swap
