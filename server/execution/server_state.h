// The role and the phase of the server, for layers below those that manage them. parts.h implements it.
#pragma once

#include <cstddef>
#include <string_view>

namespace tessera {

class Session;

class ServerState {
 public:
  virtual ~ServerState() = default;
  virtual bool is_replica() const = 0;                    // follows a primary
  virtual bool is_idle_member() const { return false; }   // of a failover group: it is not the serving primary
  virtual bool awaits_settings() const { return false; }  // its options may not be the shared ones yet
  virtual bool starts_as_replica() const = 0;             // will follow one once its own files are loaded
  virtual bool is_loading() const = 0;                    // its own files, or its primary's dataset
  virtual bool is_shutting_down() const = 0;
  // The replication id under which other nodes know this dataset. Empty if none does.
  virtual std::string_view known_as() const = 0;
  // The memory of the data that waits for the AOF, the replicas and other servers.
  virtual size_t bytes_to_propagate() const = 0;
  virtual bool is_memory_in_danger() const = 0;  // see BufferBudget
  virtual bool has_backlog() const = 0;          // of replication
  virtual bool has_replicas() const = 0;
  // The nodes that the cluster or the group lists as replicas of this one, connected or not.
  virtual size_t listed_replicas() const = 0;
  // The number of databases that the client may select. In a cluster it can be lower than that of the keyspace.
  virtual int DatabaseCountFor(const Session& session) const = 0;
};

}  // namespace tessera
