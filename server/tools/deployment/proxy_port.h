// Finds the nodes behind a proxy-port, which itself gives neither snapshots nor the reports of single nodes.
// docs/internals/proxy.md describes the exchange.
#pragma once

#include <optional>
#include <string>

#include "server/tools/deployment/connection.h"

namespace tessera::tools {

struct DataPortOffer {
  uint16_t port = 0;
  bool can_switch = false;
  std::string client;  // this connection's address, as the node sees it
};
// If the node can switch and has the wanted port, the connection is a new client of that port afterwards.
std::optional<DataPortOffer> RequestDataPort(Connection& proxy_port, uint16_t wanted);

// If the location is a proxy-port, this makes `connector` lead to the nodes.
Error LookBehindProxyPort(Connector& connector, const Location& location);
// The same, but only for the shared port of `run`. The caller's next connection reports any failure.
void LookBehindSharedPort(Connector& connector, const Location& location);

}  // namespace tessera::tools
