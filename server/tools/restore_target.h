// The servers that a backup is restored into: what must hold before the keys are written, and afterwards.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/tools/definitions.h"
#include "server/tools/primaries.h"
#include "server/tools/progress.h"

namespace tessera::tools {

// What the files hold.
struct Contents {
  Definitions definitions;
  uint64_t keys = 0, expired_keys = 0;
  uint32_t last_database = 0;
  uint64_t longest_string = 0;
  std::vector<uint64_t> slot_bytes = std::vector<uint64_t>(cluster::kSlotCount);  // a lower bound of their memory
  std::string sample_key = {};
};

class RestoreTarget {
 public:
  RestoreTarget(const Connector& connector, Progress& progress) : connector_(connector), progress_(progress) {}

  // Waits until all slots are served.
  Error Connect(const Address& any_node);
  const Primaries& primaries() const { return primaries_; }
  uint64_t argument_bytes_max() const { return argument_bytes_max_; }

  // These two change nothing.
  Error CheckFits(const Contents& contents);
  Error CheckEmpty();

  Error DeleteEverything();
  // Goes on after a definition that is refused. Reports each, and returns false if there was one.
  bool Define(const Definitions& definitions);
  // Fails if a failover or an eviction may have lost keys, and waits for the replicas.
  Error Confirm(const std::vector<Connection*>& written);

 private:
  std::string WhyNotReady();
  Error CheckNodeFits(const Primary& node, const Contents& contents);
  // Repeats the command after temporary errors.
  Reply Call(Connection& connection, const Command& command);
  Error Run(Connection& connection, const Command& command);
  Connection& first() { return *primaries_.reached.front().connection; }

  const Connector& connector_;
  Progress& progress_;
  Primaries primaries_;
  uint64_t argument_bytes_max_ = UINT64_MAX;
};

}  // namespace tessera::tools
