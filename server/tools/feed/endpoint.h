// A source or a target for a tool that runs for long. It remembers the other nodes, so the given ones may fail.
#pragma once

#include <vector>

#include "server/tools/deployment/primaries.h"

namespace tessera::tools {

class Endpoint {
 public:
  Endpoint(const Connector& connector, Location location) : connector_(connector), location_(std::move(location)) {}

  // `reached` includes the spares, and is sorted by config epoch. Once a call has succeeded, there are no more errors,
  // only missing primaries.
  Primaries Find();
  // Waits until all slots have a primary.
  Error FindAll(Primaries& primaries);

  const Connector& connector() const { return connector_; }

 private:
  Primaries FindFrom(const Address& seed);
  Primaries AskSentinel(const Address& sentinel);
  void Learn(const Primary& primary);

  const Connector& connector_;
  const Location location_;
  std::vector<Address> learned_;
  bool has_succeeded_ = false;
};

SlotSet SlotsOf(const Primaries& primaries);

}  // namespace tessera::tools
