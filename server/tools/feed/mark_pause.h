// Pauses transactions across shards while a feed reads the shards' offsets, so that none lies on both sides of them.
//
// It pauses only the shards that have reported recent transactions. The offsets split no transaction if each shard that
// reports some afterwards has been paused. A cluster without such transactions therefore needs no pause.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "server/tools/deployment/primaries.h"
#include "server/tools/deployment/transaction_pause.h"
#include "server/tools/progress.h"

namespace tessera::tools {

class MarkPause {
 public:
  MarkPause(const Connector& connector, Progress& progress) : connector_(connector), progress_(progress) {}

  // Call it before the offsets are read. To spare the clients, it pauses them only twice a second.
  void Begin(int64_t unix_ms);
  // Call it afterwards, with each primary's INFO stats.
  void OnStats(const Primary& primary, const status::Fields& stats);
  // Returns whether the offsets split no transaction.
  bool End();

 private:
  struct Node {
    Address address;
    std::unique_ptr<Connection> connection = {};  // null until the first pause that includes this node
    bool is_recent = false;
  };
  bool is_forbidden() const { return !pause_.warning().empty(); }

  const Connector& connector_;
  Progress& progress_;
  std::map<std::string, Node> nodes_;  // by node ID
  int64_t period_ = 0, done_period_ = 0;
  // A transaction may be waiting for a failover, and the feed must not wait with it.
  TransactionPause pause_{TransactionPause::Pause::Kind::kOptional};
};

}  // namespace tessera::tools
