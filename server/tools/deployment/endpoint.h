// The way in which every command finds a deployment. It remembers the other nodes, so the given ones may fail.
// Once it has found a deployment, it finds no other.
#pragma once

#include <vector>

#include "server/tools/deployment/identity.h"

namespace tessera::tools {

class Endpoint {
 public:
  Endpoint(const Connector& connector, Location location) : connector_(connector), location_(std::move(location)) {}

  // The primaries as they are now.
  Primaries Locate();
  // The first given node, or the primary that the Sentinels name.
  Error FindAnyNode(Address& address);
  // The same as Locate, for a command that runs for long.
  // `reached` includes the spares, and is sorted by config epoch. Once a call has succeeded, there are no more errors,
  // only missing primaries.
  Primaries Find();
  // Waits until all slots have a primary.
  Error FindAll(Primaries& primaries);

  const Connector& connector() const { return connector_; }
  // Empty until a primary has been found.
  const Identity& identity() const { return identity_; }
  // For primaries that this object has found, and that were refreshed since.
  void UpdateIdentity(const Primaries& primaries) { identity_ = Identity::Of(primaries, location_); }

  // Whether another deployment may take the place of the first, at an address that the user has given.
  enum class Replacement : uint8_t { kRefused, kIfEmpty, kAccepted };
  void set_replacement(Replacement replacement) { replacement_ = replacement; }

 private:
  std::vector<Address> GivenNodes() const;
  bool Accepts(const Primaries& found, const Address& seed) const;
  Primaries FindFrom(const Address& seed);
  Primaries AskSentinel(const Address& sentinel);
  Primaries FindPromotedReplica() const;
  void LearnReplicas(const Primary& primary);
  void Learn(const Primary& primary);

  const Connector& connector_;
  const Location location_;
  Identity identity_;
  Replacement replacement_ = Replacement::kRefused;
  std::vector<Address> learned_;
  // Of a server that Sentinels watch, although the user has not named them.
  std::vector<Address> replicas_;
  std::string history_;  // its replication ID
  bool has_succeeded_ = false;
};

SlotSet SlotsOf(const Primaries& primaries);

}  // namespace tessera::tools
