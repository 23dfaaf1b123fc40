#include "server/cluster/shards/transaction_pause.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "cluster/core.h"
#include "server/cluster/transactions/work.h"

namespace tessera::shards {

TransactionPause::TransactionPause(Shards& shards, int db, int64_t limit_ms, std::function<void()> done)
    : shards_(shards),
      loop_(shards.loop()),
      id_(shards.NewId()),
      db_(db),
      began_ms_(loop_.now().mono_ms()),
      deadline_ms_(began_ms_ + limit_ms),
      done_(std::move(done)),
      primaries_(shards.OtherPrimaries().reachable) {
  const cluster::Core& core = shards.core();
  if (core.me().is(cluster::kPrimary)) primaries_.push_back(core.self());
  std::vector<Pause::Shard> ids;
  for (const cluster::NodeId& id : primaries_) ids.emplace_back(core.Find(id.view())->shard_id.view(), id.view());
  timer_ = loop_.After(0, [this, step = pause_.Begin(ids)] { Carry(step); });
}

void TransactionPause::Resume() {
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
  return {node, {{"CLUSTER", "TXN", verb, id_ + "@" + std::to_string(db_)}}};
}

void TransactionPause::Carry(Pause::Step step) {
  step_ = step;
  step_began_ms_ = loop_.now().mono_ms();
  if (step.resumes_first) {
    Resume();
    id_ = shards_.NewId();  // a late RESUME must not end the new locks
    began_ms_ = step_began_ms_;
    paused_.clear();
  }
  step.verb == Pause::Step::Verb::kProceed ? std::exchange(done_, nullptr)() : Ask();
}

void TransactionPause::Ask() {
  Request pause = RequestTo(primaries_[step_.shard], "PAUSE");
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
  assert(response.node == primaries_[step_.shard]);
  if (!response.error && response.replies[0].integer == 1) {
    paused_.insert(response.node);
    return Carry(pause_.Advance(Pause::Result::kPaused));
  }
  const int64_t now_ms = loop_.now().mono_ms(), waited_ms = now_ms - step_began_ms_;
  if (response.error || now_ms >= deadline_ms_) return Carry(pause_.Advance(Pause::Result::kSkipped));
  if (step_.patience_ms != 0 && waited_ms >= step_.patience_ms) return Carry(pause_.Advance(Pause::Result::kBusy));
  // The request keeps its place in the shard's queue.
  timer_ = loop_.After(std::min(1 + waited_ms / 8, kPollMsMax), [this] { Ask(); });
}

}  // namespace tessera::shards
