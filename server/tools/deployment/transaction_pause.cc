#include "server/tools/deployment/transaction_pause.h"

#include <poll.h>

#include <algorithm>
#include <cassert>
#include <utility>

#include "protocol/error_kind.h"

namespace tessera::tools {

Error TransactionPause::Begin(const Nodes& nodes) {
  assert(!is_on());
  std::vector<Pause::Shard> shards;
  for (const auto& [id, node] : nodes) {
    if (!shard_ids_.contains(id)) {
      const Reply reply = node->Call({"CLUSTER", "MYSHARDID"});
      if (reply.IsError()) return Fail(*node, reply);
      shard_ids_[id] = reply.text;
    }
    shards.emplace_back(shard_ids_[id], id);
  }
  Pause pause(kind_);
  // The request to a busy node stays open, and so keeps its place in that node's queue.
  bool is_busy = false;
  for (Pause::Step step = pause.Begin(shards); step.verb != Pause::Step::Verb::kProceed;
       step = pause.Advance(is_busy ? Pause::Result::kBusy : Pause::Result::kPaused)) {
    if (step.resumes_first) End();
    Connection& node = *nodes.at(shards[step.shard].second);
    if (step.verb == Pause::Step::Verb::kGiveUp) node.Fail("it waits for a slow transaction");
    if (!is_busy) node.SendCommand({"CLUSTER", "TXN", "PAUSE"});
    pollfd socket = {node.fd(), POLLIN, 0};
    is_busy = step.patience_ms != 0 && !node.failed() && poll(&socket, 1, static_cast<int>(step.patience_ms)) != 1;
    if (is_busy) continue;
    if (const Reply reply = node.Read(); reply.IsError()) return Fail(node, reply);
    paused_.push_back(&node);
  }
  assert(paused_.size() == nodes.size());
  return {};
}

Error TransactionPause::Fail(const Connection& node, const Reply& reply) {
  End();
  shard_ids_.clear();  // a node may have joined another shard
  if (IsTemporary(reply) || IsConnectionFailure(reply)) return {ErrorCode::kTryAgain, node.Describe(reply)};
  if (!IsErrorOf(reply.text, ErrorKind::kNoPerm)) return node.Describe(reply);
  // A backup without this promise is better than none.
  warning_ = "the backup may contain a part of a transaction across shards: " + node.Describe(reply);
  return {};
}

bool TransactionPause::End() {
  for (Connection* node : paused_) node->SendCommand({"CLUSTER", "TXN", "RESUME"});
  const auto has_lapsed = [](Connection* node) { return node->Read().integer != 1; };
  return std::ranges::count_if(std::exchange(paused_, {}), has_lapsed) == 0;
}

}  // namespace tessera::tools
