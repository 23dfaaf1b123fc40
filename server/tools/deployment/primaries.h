// Finds the primaries of a cluster or a failover group, or the single server, from the address of any node.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "cluster/base/hash_prefixes.h"
#include "server/tools/backup/coverage.h"
#include "server/tools/deployment/connection.h"

namespace tessera::tools {

struct Primary {
  // Reads `info` and `view` again. A node that is no primary any more, or does not reply, gets an empty view.
  // Returns the error reply, if there is one.
  Reply Refresh();
  // Fails a further connection to the address of this node if another server answers on it.
  void Confirm(Connection& other) const;
  bool in_cluster() const { return info.Number("cluster_enabled") == 1; }
  bool in_group() const { return info.Has("failover_group"); }
  bool compresses() const { return info.Has("compression_values"); }

  std::unique_ptr<Connection> connection;
  status::Fields info = {};
  SlotView view = {};
  std::set<std::string> member_ids = {};  // of the nodes of its cluster or group
  bool is_named_by_sentinel = false;
  cluster::HashPrefixes hash_prefixes = {};
};

struct Primaries {
  std::vector<Primary> reached;      // those that own slots, or that keys are moving to
  std::vector<Primary> spares = {};  // the other primaries of a cluster
  std::string missing = {};          // why others may be absent; that can pass
  Error error = {};                  // waiting will not help

  // "the server db:6379", for example. At least one must have been reached.
  std::string Description() const;
  cluster::HashPrefixes hash_prefixes() const {
    return reached.empty() ? cluster::HashPrefixes() : reached.front().hash_prefixes;
  }
};

// The reply to INFO. If it lacks `cluster_enabled`, this finds that out and adds it.
Reply ReadInfo(Connection& connection);

// An address that one node lists may lead to another deployment, for example where containers publish other ports than
// they announce. This fails the connection unless its server knows one of these nodes of a cluster or a group.
void ConfirmMember(Connection& connection, bool in_cluster, const std::set<std::string>& member_ids);
bool HaveCommonId(const std::set<std::string>& one, const std::set<std::string>& other);

bool IsWatchedBySentinels(Connection& node);
// Call it before PSYNC on `link`. A Sentinel would otherwise list the tool as a dead replica of the node for ever.
void HideFromSentinels(const Primary& node, Connection& link);

// Empty if the node that has listed these is no primary.
SlotView OwnView(const std::vector<status::ListedNode>& nodes);

// A replica outside a cluster or a group counts as a single server.
Primaries FindPrimaries(const Connector& connector, const Address& any_node);

}  // namespace tessera::tools
