// Keeps the transactions across shards waiting, so that a query sees each of them on all shards or on none. The pause
// ends with this object, or when the lease of its locks runs out. Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "server/cluster/shards/shards.h"

namespace tessera::shards {

class TransactionPause {
 public:
  // `done` is called from the loop, when each primary has paused or has failed to within `patience_ms`.
  TransactionPause(Shards& shards, int64_t patience_ms, std::function<void()> done);
  TransactionPause(const TransactionPause&) = delete;
  ~TransactionPause();

  bool Covers(const cluster::NodeId& node) const;

 private:
  Request RequestTo(const cluster::NodeId& node, const char* verb) const;
  void AskAfter(int64_t delay_ms);
  void Ask();
  void OnResponse(const Response& response);

  Shards& shards_;
  EventLoop& loop_;
  const std::string id_;
  const int64_t began_ms_, patience_ms_;
  std::function<void()> done_;
  std::vector<cluster::NodeId> primaries_;
  size_t next_ = 0;
  std::set<cluster::NodeId> paused_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace tessera::shards
