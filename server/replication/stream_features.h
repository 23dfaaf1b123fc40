// Which replicas can follow the dataset and the stream, given the features that these use (store/feature.h).
// A replica that does not know a feature would lose data without an error, so it is refused or disconnected.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "server/store/keyspace.h"

namespace tessera {

class ReplicaFeatures {
 public:
  // From REPLCONF capa.
  void AddCapability(std::string_view capability);
  // It has the handshake of a server, which could be promoted. Any other reader is a tool, and gets field expiries.
  void MarkAsServer() { is_server_ = true; }
  bool is_server() const { return is_server_; }
  bool Knows(const store::Feature& feature) const;
  // Whether it may try to load a snapshot. Redis 8 does not send its version or its modules, but it refuses a snapshot
  // with a feature that it lacks.
  bool MayLoad(const store::Feature& feature) const { return is_redis_8_ || Knows(feature); }
  // If it follows after this snapshot, it knows all features in it.
  void OnSnapshot(const store::Keyspace& keyspace);

 private:
  std::set<std::string, std::less<>> capabilities_;
  bool is_redis_8_ = false, is_server_ = false;
};

class StreamFeatures {
 public:
  explicit StreamFeatures(const store::Keyspace& keyspace) : keyspace_(keyspace) {}

  // Call before the stream up to `offset` is sent.
  void Update(int64_t offset);
  // A feature that keeps the replica from loading the dataset, or null.
  const store::Feature* MissingForSnapshot(const ReplicaFeatures& replica) const;
  // The same for the stream after `offset`.
  const store::Feature* MissingAfter(int64_t offset, const ReplicaFeatures& replica) const;

 private:
  struct Use {
    int64_t until = 0;  // the stream may use the feature up to this offset
    uint64_t created = 0;
    bool present = false;
  };
  const store::Keyspace& keyspace_;
  std::map<const store::Feature*, Use> uses_;
};

}  // namespace tessera
