// The servers that a backup is restored into, and the steps of a restore besides writing the keys.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/tools/deployment/endpoint.h"
#include "server/tools/progress.h"
#include "server/tools/restore/definitions.h"
#include "server/tools/restore/key_encoder.h"

namespace tessera::tools {

class RestoreTarget {
 public:
  RestoreTarget(const Connector& connector, Location location, Progress& progress)
      : connector_(connector), endpoint_(connector, std::move(location)), progress_(progress) {}

  // Opens new connections, and waits until all slots are served.
  Error Connect();
  const Connector& connector() const { return connector_; }
  const Primaries& primaries() const { return primaries_; }
  KeyEncoder::Target encoding() const { return encoding_; }
  // "3 keys", for example. Empty if the target has no keys, functions or indexes.
  std::string DescribeData();

  Error DeleteKeys(const KeyFilter& filter);
  Error DeleteEverything();
  void Define(const Definitions& definitions);
  // False if DeleteEverything or Define could not delete or create a definition. They report that, and go on.
  bool has_right_definitions() const { return has_right_definitions_; }
  // Fails if a failover or an eviction may have lost keys, and waits for the replicas.
  Error Confirm(const std::vector<Connection*>& written);

  // Both repeat the command after temporary errors.
  Reply Call(Connection& connection, const Command& command);
  Error Run(Connection& connection, const Command& command);

 private:
  void DeleteDefinitions();
  void NoteFailure(const Error& error);
  Error LoadLibrary(Connection& connection, const Command& load);
  bool StoreAsData(Connection& connection, const Command& load);
  void CopyFunctionsToSpares(const Definitions& definitions);
  Connection& first() { return *primaries_.reached.front().connection; }

  const Connector& connector_;
  Endpoint endpoint_;
  Progress& progress_;
  Primaries primaries_;
  KeyEncoder::Target encoding_;
  bool has_deleted_ = false, has_right_definitions_ = true;
};

}  // namespace tessera::tools
