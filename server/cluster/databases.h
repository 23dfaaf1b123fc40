// Decides how many databases the clients of a cluster node can use.
//
// cluster-databases fixes the number. Without that option, every node is prepared for the databases of one server, but
// shows only the first until some node has a proxy-port. Programs on that port expect the others, and many ignore a
// failed SELECT and go on in database 0.
//
// A node with one database, such as one that runs Redis, cannot replicate or import the others. So they stay read-only
// while the cluster has such a node. Owned by ClusterShell; loop thread.
#pragma once

#include "cluster/base/types.h"
#include "protocol/error.h"
#include "server/execution/services.h"

namespace tessera {

class Session;

class ClusterDatabases {
 public:
  explicit ClusterDatabases(const Services& services) : services_(services) {}

  // This node has the port, or another node forwards requests to it.
  void OnProxyPort() { has_proxy_port_ = true; }

  int CountFor(const Session& session) const;
  // The error for a write to any database but the first.
  Error WriteRefusal() const;

  // redis-cli moves a slot by listing and migrating the keys of database 0 until there are none. The keys of other
  // databases would be lost. So while a slot leaves this node, database 0 stands for the first that has keys in it.
  int DatabaseToMigrate(const Session& session, cluster::Slot slot) const;

 private:
  bool IsFixed() const;
  bool AreInUse() const;

  const Services& services_;
  bool has_proxy_port_ = false;
};

// The number of databases that the session can name, on any kind of server.
int DatabaseCountFor(const Services& services, const Session& session);

}  // namespace tessera
