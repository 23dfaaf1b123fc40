// Keeps the transactions across shards waiting, so that a query sees each of them on all shards or on none. The pause
// ends with this object, or when the lease of its locks runs out. Loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "cluster/transactions/pause.h"
#include "server/cluster/shards/shards.h"

namespace tessera::shards {

class TransactionPause {
 public:
  // `done` is called from the loop, when each primary has paused or has failed to within `limit_ms`.
  TransactionPause(Shards& shards, int db, int64_t limit_ms, std::function<void()> done);
  TransactionPause(const TransactionPause&) = delete;
  ~TransactionPause() { Resume(); }

  bool Covers(const cluster::NodeId& node) const;

 private:
  using Pause = cluster::transactions::Pause;

  Request RequestTo(const cluster::NodeId& node, const char* verb) const;
  void Resume();
  void Carry(Pause::Step step);
  void Ask();
  void OnResponse(const Response& response);

  Shards& shards_;
  EventLoop& loop_;
  std::string id_;
  const int db_;
  int64_t began_ms_, step_began_ms_ = 0;
  const int64_t deadline_ms_;
  std::function<void()> done_;
  std::vector<cluster::NodeId> primaries_;
  Pause pause_{Pause::Kind::kRequired};
  Pause::Step step_;
  std::set<cluster::NodeId> paused_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace tessera::shards
