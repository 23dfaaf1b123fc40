#include "server/tools/supervisor/replica_repair.h"

#include <algorithm>

#include "server/records/log.h"
#include "server/status/replies.h"
#include "server/tools/supervisor/node_client.h"

namespace tessera::tools::supervisor {

// Nodes are matched by ID, because the ports may have changed since the files were saved.
std::optional<int> SavedPrimaryOf(const Setup& setup, const ClusterDirectory& directory, int number) {
  const auto listed_by = [&](int node) {
    return status::ParseClusterNodes(directory.ReadNodeFile(node, kClusterConfigFile));
  };
  const std::vector<status::ListedNode> own_list = listed_by(number);
  const auto own = std::ranges::find(own_list, true, &status::ListedNode::myself);
  for (const int other : directory.NodeNumbers()) {
    const std::vector<status::ListedNode> nodes = listed_by(other);
    const auto primary = std::ranges::find(nodes, true, &status::ListedNode::myself);
    if (primary == nodes.end()) continue;
    if (own != own_list.end() && own->primary_id == primary->id) return other;
    // The replica's own file may be the damaged one.
    const auto is_this_replica = [&](const status::ListedNode& node) {
      return node.address.port == setup.PortOf(number) && node.primary_id == primary->id;
    };
    if (own == own_list.end() && std::ranges::any_of(nodes, is_this_replica)) return other;
  }
  return std::nullopt;
}

Error RepairReplica(const Setup& setup, ClusterDirectory& directory, int number, int primary, bool has_waited) {
  Reply reply;
  if (Error error = NodeClient(setup, directory).Call(primary, {"INFO", "server", "persistence"}, &reply)) return error;
  const status::Fields info = status::Fields::OfInfo(reply.text);
  // With synchronous replication, a restarted primary is not ready until this replica is back.
  const bool awaits_replica = has_waited && info.Number("loading") == 0;
  if (const std::string reason = info.Text("not_ready_because"); !reason.empty() && !awaits_replica)
    return "its primary is not ready: " + reason;
  std::string place;
  if (Error error = directory.SetAside(number, {setup.config.dbfilename, setup.config.appenddirname}, place))
    return error;
  if (!place.empty())
    log::Warning("The replica {} cannot load its files, and will synchronise again. The files are now in {}",
                 NameOfNode(number), place);
  return {};
}

}  // namespace tessera::tools::supervisor
