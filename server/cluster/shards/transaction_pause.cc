#include "server/cluster/shards/transaction_pause.h"

#include <algorithm>
#include <utility>

#include "cluster/core.h"
#include "server/cluster/transactions/work.h"

namespace tessera::shards {

TransactionPause::TransactionPause(Shards& shards, int64_t patience_ms, std::function<void()> done)
    : shards_(shards),
      loop_(shards.loop()),
      id_(shards.NewId()),
      began_ms_(loop_.now().mono_ms()),
      patience_ms_(patience_ms),
      done_(std::move(done)),
      primaries_(shards.OtherPrimaries().reachable) {
  const cluster::Core& core = shards.core();
  if (core.me().is(cluster::kPrimary)) primaries_.push_back(core.self());
  // Transactions lock the shards in the same order, so there is no deadlock.
  std::ranges::sort(primaries_, {},
                    [&core](const cluster::NodeId& id) { return std::pair(core.Find(id.view())->shard_id, id); });
  AskAfter(0);
}

TransactionPause::~TransactionPause() {
  std::vector<Request> requests;
  requests.reserve(primaries_.size());
  for (const cluster::NodeId& node : primaries_) requests.push_back(RequestTo(node, "RESUME"));
  // Not at once, because the server may be stopping.
  loop_.Post([&shards = shards_, requests = std::move(requests)] { shards.SendDetached(requests); });
}

bool TransactionPause::Covers(const cluster::NodeId& node) const {
  return paused_.contains(node) &&
         loop_.now().mono_ms() - began_ms_ < transactions::LockLeaseMs(shards_.core().options().node_timeout_ms);
}

Request TransactionPause::RequestTo(const cluster::NodeId& node, const char* verb) const {
  return {node, {{"CLUSTER", "TXN", verb, id_}}};
}

void TransactionPause::AskAfter(int64_t delay_ms) {
  timer_ = loop_.After(delay_ms, [this] { Ask(); });
}

void TransactionPause::Ask() {
  if (next_ == primaries_.size()) return std::exchange(done_, nullptr)();
  Request pause = RequestTo(primaries_[next_], "PAUSE");
  // A node without slots matters only while it imports one. If it hangs, it must not hold up the others.
  constexpr int64_t kSpareTimeoutMs = 100;
  if (const cluster::NodeView* node = shards_.core().Find(pause.node.view()); node != nullptr && node->slot_count == 0)
    pause.timeout_ms = kSpareTimeoutMs;
  shards_.SendDetached({pause}, [this, &shards = shards_, alive = std::weak_ptr(alive_),
                                 resume = RequestTo(pause.node, "RESUME")](const std::vector<Response>& responses) {
    // The destructor's RESUME may have overtaken this request.
    alive.expired() ? shards.SendDetached({resume}) : OnResponse(responses[0]);
  });
}

void TransactionPause::OnResponse(const Response& response) {
  constexpr int64_t kPollMsMax = 20;
  const bool has_paused = !response.error && response.replies[0].integer == 1;
  const int64_t waited_ms = loop_.now().mono_ms() - began_ms_;
  // The request keeps its place in the shard's queue.
  if (!response.error && !has_paused && waited_ms < patience_ms_)
    return AskAfter(std::min(1 + waited_ms / 8, kPollMsMax));
  if (has_paused) paused_.insert(response.node);
  ++next_;
  Ask();
}

}  // namespace tessera::shards
